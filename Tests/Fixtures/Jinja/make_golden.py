#!/usr/bin/env python3
"""Writes golden.json: templates rendered by jinja2, configured as in transformers."""

import json
import pathlib

import jinja2.sandbox

TEMPLATES = [
    "a\n  {% if true %}\n  b\n  {% endif %}\n  {{ 1 }}\n{# c #}\n x {% if 1 %} y{% endif %}\n\n",
    " a {{- ' b ' -}} \n c\n  {%+ if 1 +%}\n d {%- endif -%}\n e {#- }} -#} f\r\ng",
    r"""{{ '}}' "%}" }}{{ 'a\n\'\u00e4\x41\\' }}{{ {'a': {'b': 2}}['a'].b }}{{ [3, 4].1 }}""",
    "{{ 1 + 2 * 3 }} {{ -7 // 2 }} {{ -7 % 3 }} {{ 1 ~ 2 * 2 }} {{ 'a' + ' b ' | trim }} {{ 'ab' * 2 }}",
    "{{ not 1 == 2 }} {{ 0 or '' or 'c' }} {{ 1 and none }} {{ 'a' if 0 else 'b' if 1 }}{{ 'x' if 0 }}",
    "{{ 'b' in 'abc' }} {{ 2 not in (1, 2) }} {{ 'a' in {'a': 1} }} {{ 2 >= 2 }} {{ 1 < 1 }} {{ '' in '' }}",
    "{% set s = 'abcde' %}{{ s[1:] }} {{ s[::-1] }} {{ s[-2] }} {{ s[:-9] }} {{ s[3:0:-2] }} {{ s[9] }}{{ s['t'] }}",
    "{% for x in range(1, 8) if x is odd %}{{ loop.index0 }}{{ loop.revindex }}{{ loop.previtem }}{{ loop.last }}"
    "{% endfor %}{% for x in no %}{% else %}none{% endfor %}",
    "{% for x in range(9) %}{% if x == 1 %}{% continue %}{% elif x > 3 %}{% break %}{% else %}{{ x }}{% endif %}.{% endfor %}",
    "{% set n = 0 %}{% set ns = namespace(n=0) %}{% for x in 'ab' %}{% set n = n + 1 %}{% set ns.n = ns.n + n %}"
    "{% endfor %}{{ n }}{{ ns.n }}{% set b %}x{{ n }}{% endset %}{{ b }}",
    "{% macro m(a, b='!') %}{{ a }}{{ b }}{{ x }}{% endmacro %}{% for x in 'p' %}{{ m(x) }}{{ m(1, b=2) | length }}{% endfor %}",
    "{% set l = [{'t': 'z', 'n': 0}, {'t': 'a', 'n': 2}] %}{{ l | sort(attribute='t') | map(attribute='n') | join('-') }}"
    "{{ (l | selectattr('t', 'equalto', 'a') | first).n }}{{ l | rejectattr('n') | list | length }}",
    "{% for k, v in {'a': 1, 'b': 2}.items() %}{{ k }}{{ v }}{% endfor %}{{ {}.get('a') }}{{ no | default('d') }}",
    "{{ 'a--b--'.split('--') | join('|') }} {{ ','.join(' a  b'.split()) }} {{ 'xxaxx'.rstrip('x') }} {{ 'aBa' | capitalize }}"
    " {{ 'aaa'.replace('a', 'b', 2) }} {{ 'ab'.startswith('a') }}",
    "{{ no is defined }} {{ none is not none }} {{ 0 is false }} {{ 'a' is iterable }} {{ [] is mapping }} {{ 1 is eq 1 }}",
    "{% if false %}{{ tools | tojson(indent=4) }}{% endif %}",
]
environment = jinja2.sandbox.ImmutableSandboxedEnvironment(
    trim_blocks=True, lstrip_blocks=True, extensions=["jinja2.ext.loopcontrols"]
)
cases = {template: environment.from_string(template).render() for template in TEMPLATES}
golden = {"generator": f"make_golden.py, jinja2 {jinja2.__version__}", "cases": cases}
pathlib.Path(__file__).with_name("golden.json").write_text(json.dumps(golden, indent=1) + "\n")
