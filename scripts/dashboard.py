#!/usr/bin/env python3
"""Tests the dashboard in a real browser.

usage: dashboard.py [--comd FILE | --url http://localhost:7780 --key KEY] [--screenshots FOLDER]

With --comd, it starts a run with three workers and kills one of them. With --url, it only reads an
existing dashboard. With neither, it uses mock runs (dashboard_mock.py), and also tests what would
disturb a real run: the buttons, a wrong key and an unreachable coordinator.

Requires Debian's chromium and `pip install playwright axe-playwright-python`. No browser is
downloaded.
"""

import argparse
import contextlib
import json
import os
import pathlib
import re
import sys
import threading
import time
import urllib.parse
import urllib.request

import dashboard_mock
import dashboard_run

CHROMIUM = "/usr/bin/chromium"
try:
    from axe_playwright_python.sync_playwright import Axe
    from playwright.sync_api import sync_playwright
except ImportError:
    sys.exit("dashboard.py: install its packages: pip install playwright axe-playwright-python")
if not os.access(CHROMIUM, os.X_OK):
    sys.exit("dashboard.py: install the browser: apt-get install chromium")

SCREENS = {"run": "/", "examples": "/examples", "workers": "/workers", "history": "/history"}
# Long enough for a machine that is busy with the run.
WAIT = 60_000
FOCUSABLE = "a[href], button, input, select, [tabindex='0']"
failures = []


def check(sentence, holds, detail=""):
    """Prints the result of a check, and records a failure."""
    print(f"ok     {sentence}" if holds else f"FAILED {sentence}: {detail}", flush=True)
    if not holds:
        failures.append(f"{sentence}: {detail}")


class Site:
    """A dashboard's URL, and the console messages and hosts that the browser recorded there."""

    def __init__(self, browser, url, key=None):
        self.browser, self.url, self.key = browser, url.rstrip("/"), key
        self.complaints, self.hosts = [], set()

    @contextlib.contextmanager
    def tab(self, path="/", width=1280, scheme="light"):
        context = self.browser.new_context(
            viewport={"width": width, "height": 900}, color_scheme=scheme, reduced_motion="reduce"
        )
        context.set_default_timeout(WAIT)
        page = context.new_page()
        page.on("console", lambda message: self.complaints.append(message.text))
        page.on("pageerror", lambda error: self.complaints.append(str(error)))
        page.on("request", lambda request: self.hosts.add(host(request.url)))
        try:
            self.open(page, path)
            yield page
        finally:
            context.close()

    def open(self, page, path):
        page.goto(self.url + path + (f"#key={self.key}" if self.key else ""))
        wait(page, "document.querySelector('#run-name strong').textContent !== 'comd'")
        settle(page)

    def ask(self, path):
        headers = {"Authorization": f"Bearer {self.key}"} if self.key else {}
        request = urllib.request.Request(self.url + path, headers=headers)
        with urllib.request.urlopen(request, timeout=WAIT / 1000) as answer:
            return json.load(answer)


def host(address):
    return urllib.parse.urlsplit(address).netloc


def wait(page, condition, seconds=WAIT / 1000):
    """Polls a JavaScript condition. The dashboard's CSP blocks Playwright's own wait."""
    end = time.monotonic() + seconds
    while not page.evaluate(condition):
        if time.monotonic() > end:
            raise TimeoutError(f"{page.url}: timed out waiting for: {condition}")
        page.wait_for_timeout(50)


def settle(page):
    """Waits until the examples and all their images are loaded."""
    wait(
        page,
        """document.querySelector('#examples-count').textContent !== '…'
        && [...document.querySelectorAll('.image')].every(each => each.firstChild)""",
    )


def figures(site):
    """Compares the first screen with the status before and after it was read."""
    with site.tab() as page:
        before = site.ask("/status.json")
        time.sleep(1.5)
        text = page.inner_text("body")
        time.sleep(1.5)
        after = site.ask("/status.json")
        check("the dashboard shows the run", before["run"] in text, before["run"])
        phases = {before["phase"], after["phase"]}
        phases = {re.sub("^tuning", "fine-tuning", phase) for phase in phases}
        check("the dashboard shows the phase", any(phase in text for phase in phases), phases)
        if before["phase"] != after["phase"]:
            return print("       skipping the counts: the phase changed")
        for name, pattern, of in [
            ("finished jobs", r"done\s+([\d,]+)", lambda status: status["jobs"]["done"]),
            ("instructions", r"([\d,]+) in total", lambda status: status["cache_pool"]),
            ("judged instructions", r"Judged: ([\d,]+)", lambda status: status["judged"]),
        ]:
            low, high = sorted([of(before), of(after)])
            shown = int(re.search(pattern, text)[1].replace(",", ""))
            check(
                f"the dashboard matches the status: {name}",
                low <= shown <= high,
                f"{shown}, not {low} to {high}",
            )
        if before.get("run_eta_seconds") is not None and not before["paused"]:
            hour, minute = map(int, re.search(r"ETA .*?(\d\d):(\d\d)", text, re.I).groups())
            end = time.localtime(time.time() + before["run_eta_seconds"])
            apart = abs((hour - end.tm_hour) * 60 + minute - end.tm_min)
            check(
                "the dashboard shows the ETA",
                min(apart, 1440 - apart) <= 10,
                f"{hour}:{minute}",
            )


def workers(site):
    with site.tab("/workers") as page:
        names = {worker["name"] for worker in site.ask("/status.json")["workers"]}
        shown = set(page.locator("#workers tbody th").all_inner_texts())
        check(
            "the dashboard shows the workers",
            shown <= names and len(shown) == min(100, len(names)),
            shown,
        )
        if names:
            name = max(names)
            page.fill("#workers-choice input", name)
            rows = page.locator("#workers tbody th").all_inner_texts()
            check("workers are found by name", rows and all(name in row for row in rows), rows)
            page.click("#workers tbody a >> nth=0")
            page.wait_for_selector("#worker p")
            check("a worker's name links to its details", name in page.inner_text("#worker h2"))


def examples(site):
    """Each filter shows the examples that the API returns for the same query."""
    found = site.ask("/examples.json")
    if not found.get("examples"):
        return print("       skipping the examples: nothing has been judged yet")
    with site.tab("/examples") as page:

        def compare(sentence, query):
            there = site.ask(f"/examples.json?{query}")["examples"]
            expected = [f"instruction {each['id']}" for each in there]
            for _ in range(50):
                lines = page.locator("#examples article h2 + p").all_inner_texts()
                shown = [line.split(",")[0] for line in lines]
                if shown == expected:
                    break
                page.wait_for_timeout(100)
            check(sentence, shown == expected, f"{shown} instead of {expected}")

        compare("the newest examples are shown", "")
        newest, word = found["newest"], found["examples"][-1]["question"].split()[0]
        page.select_option("[name=iteration]", "1")
        compare("examples can be filtered by iteration", "iteration=1")
        page.select_option("[name=iteration]", str(newest))
        for order in ["difficulty", "disagreement"]:
            page.select_option("#choice [name=order]", order)
            compare(f"examples can be ordered by {order}", f"order={order}")
        page.check("[name=difficult]")
        compare("examples can be filtered by difficulty", "order=disagreement&difficult=1")
        page.uncheck("[name=difficult]")
        task = found["tasks"][-1]
        page.select_option("[name=task]", task)
        compare("examples can be filtered by task", f"order=disagreement&task={task}")
        page.select_option("[name=task]", "")
        page.fill("#choice [name=text]", word)
        compare("examples can be searched", "order=disagreement&text=" + urllib.parse.quote(word))
        page.reload()
        compare(
            "a reload keeps the filters",
            "order=disagreement&text=" + urllib.parse.quote(word),
        )
        page.fill("#choice [name=text]", "")
        compare("clearing the search shows all examples", "order=disagreement")
        if found["total"] > len(found["examples"]):
            page.click("text=next page")
            compare(
                "the next page has the next examples",
                f"order=disagreement&offset={len(found['examples'])}",
            )
            page.click("text=previous page")
            compare("the previous page has the ones before", "order=disagreement")
        page.click("#examples article h2 a >> nth=0")
        page.wait_for_selector("article.single")
        settle(page)
        images = page.locator("article img")
        check("a single example can be opened", page.locator("article").count() == 1)
        check(
            "its image is loaded",
            not images.count() or images.first.evaluate("image => image.naturalWidth > 0"),
        )


def keyboard(site):
    """The Tab key reaches every control."""
    for name, path in SCREENS.items():
        with site.tab(path) as page:
            wanted = page.evaluate(
                """kinds => [...document.querySelectorAll(kinds)]
                  .filter(element => element.tabIndex >= 0 && element.checkVisibility())
                  .map((element, place) => (element.id ||= "focus-" + place))""",
                FOCUSABLE,
            )
            reached = set()
            for _ in range(len(wanted) + 5):
                page.keyboard.press("Tab")
                reached.add(page.evaluate("document.activeElement.id"))
            missed = [each for each in wanted if each not in reached]
            check(f"the keyboard reaches everything on the screen '{name}'", not missed, missed)


def timeline(site):
    """The timeline has tooltips and can be zoomed."""
    with site.tab("/history") as page:
        if not page.locator("#timeline canvas").count():
            return print("       the run has no timeline")
        page.hover("#timeline", position={"x": 400, "y": 150})
        text = page.inner_text("#timeline-at")
        check(
            "hovering over the timeline shows its values", re.match(r"\d\d:\d\d.*jobs?", text), text
        )
        window = "document.querySelector('#timeline').chart.xAxisRange().join()"
        whole = page.evaluate(window)
        page.click("#phases button >> nth=-1")
        check("a phase can be zoomed", page.evaluate(window) != whole, whole)


def accessibility(site):
    for scheme in ["light", "dark"]:
        for name, path in SCREENS.items():
            with site.tab(path, scheme=scheme) as page:
                found = [(each["id"], [node["target"] for node in each["nodes"][:3]],
                          each["nodes"][0]["failureSummary"])
                         for each in Axe().run(page).response["violations"]
                         if each["impact"] in ("serious", "critical")]  # fmt: skip
                check(
                    f"axe finds no serious violation on the {scheme} screen '{name}'",
                    not found,
                    found,
                )


def narrow(site):
    for name, path in SCREENS.items():
        with site.tab(path, width=320) as page:
            width = page.evaluate("document.documentElement.scrollWidth")
            check(f"the screen '{name}' fits into 320 pixels", width <= 320, f"{width} pixels")


def quiet(site):
    check("the browser's console is empty", not site.complaints, site.complaints[:3])
    check("no request goes to another host", site.hosts - {""} == {host(site.url)}, site.hosts)


def screenshots(site, folder):
    folder.mkdir(parents=True, exist_ok=True)
    for scheme in ["light", "dark"]:
        for name, path in SCREENS.items():
            with site.tab(path, scheme=scheme) as page:
                page.screenshot(path=folder / f"{name}-{scheme}.png", full_page=name != "examples")
    with site.tab(width=360) as page:
        page.screenshot(path=folder / "run-narrow.png", full_page=True)


@contextlib.contextmanager
def mock(data="usual", key=None):
    server = dashboard_mock.serve(data, key)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    try:
        yield server, f"http://localhost:{server.server_port}"
    finally:
        server.shutdown()
        server.server_close()


def buttons(browser):
    """The buttons work with the operator's key, and are hidden without it."""
    with mock() as (server, url):
        with Site(browser, url).tab("/workers?worker=w7") as page:
            check(
                "without a key there are no buttons",
                not page.locator("#worker button, #pause:visible").count(),
            )
        with Site(browser, url, "abc").tab("/workers?worker=w7") as page:
            check("the key is removed from the URL", "abc" not in page.url, page.url)
            page.click("text=Pause the run")
            page.click("text=Resume the run")
            page.click("text=Drain")
            page.once("dialog", lambda dialog: dialog.dismiss())
            page.click("text=Revoke")
            asked = [each["command"] for each in server.run.commands]
            check("a worker's key is revoked only after confirmation", "revoke" not in asked, asked)
            page.once("dialog", lambda dialog: dialog.accept())
            page.click("text=Revoke")
            page.wait_for_timeout(300)
            told = [(each["command"], each.get("worker")) for each in server.run.commands]
            check(
                "the buttons send their commands",
                told == [("pause", None), ("resume", None), ("drain", "w7"), ("revoke", "w7")],
                told,
            )


def hidden(browser):
    with mock() as (_, url), Site(browser, url).tab() as page:
        asked = []
        page.on("request", lambda request: asked.append(request.url))
        page.evaluate("""Object.defineProperty(document, 'hidden', { value: true, writable: true });
            window.dispatch = event => document.dispatchEvent(event);
            dispatch(new Event('visibilitychange'))""")
        page.wait_for_timeout(500)
        asked.clear()
        page.wait_for_timeout(2500)
        check("a hidden tab sends no requests", not asked, asked)
        page.evaluate("document.hidden = false; dispatch(new Event('visibilitychange'))")
        page.wait_for_timeout(500)
        check("a tab refreshes as soon as it is visible", asked)


def troubles(browser):
    """A missing key and an unreachable coordinator."""
    with mock(key="abc") as (_, url), browser.new_context() as context:
        page = context.new_page()
        page.goto(url)
        for key in ["wrong", "abc"]:
            page.fill("#key", key)
            page.press("#key", "Enter")
            page.wait_for_selector("text=Invalid operator key" if key == "wrong" else "#glance a")
        check("the dashboard prompts until the key is valid", page.locator("#key-form").is_hidden())
    with mock() as (_, url), browser.new_context() as context:
        page = context.new_page()
        page.goto(url)
        page.wait_for_selector("#glance a")
        context.set_offline(True)
        page.wait_for_selector("text=is unreachable")
        check("the dashboard reports an unreachable coordinator", True)


def other_data(browser):
    """New and finished runs, a thousand workers, and unusual strings."""
    for data in ["begun", "many", "odd", "finished"]:
        with mock(data) as (_, url):
            print(f"a run with the data '{data}'")
            site = Site(browser, url)
            narrow(site)
            # The browser always logs a missing image.
            site.complaints = [each for each in site.complaints if "404" not in each]
            quiet(site)


def lost_worker(site, run):
    """Kills a worker, then pauses the run so that later checks see stable data."""
    gone = r"/w2[^]*?(connection ended|has left)/.test(document.querySelector('main').innerText)"
    with site.tab("/workers") as page:
        wait(page, "document.querySelector('#workers').innerText.includes('w2')")
        killed = dashboard_run.kill(run, "w2")
        wait(page, gone)
        seconds = round(time.monotonic() - killed, 1)
        check(f"a killed worker is shown within two seconds: {seconds}", seconds <= 2)
    with site.tab() as page:
        page.click("text=Pause the run")
        dashboard_run.wait_for_status(run, "the pause", lambda status: status["paused"])


def hostile(site, run):
    """Requests that never complete affect neither the run nor other clients."""
    with site.tab() as page:
        page.click("text=Resume the run")
        dashboard_run.wait_for_status(run, "the run to resume", lambda status: not status["paused"])
    before = run.status()["jobs"]["done"], run.status()["phase"]
    slow, sent = dashboard_run.disturb(site.url)
    print(f"       {len(slow)} connections are stalled, one has sent {sent} MB")
    after = run.status()["jobs"]["done"], run.status()["phase"]
    check("the run progresses despite stalled requests", after != before, after)
    address, _ = dashboard_run.address(run)
    check(
        "the dashboard still serves other clients",
        Site(None, address, site.key).ask("/status.json"),
    )


def main():
    parser = argparse.ArgumentParser(usage=__doc__.split("usage: ")[1])
    parser.add_argument("--comd")
    parser.add_argument("--url")
    parser.add_argument("--key")
    parser.add_argument("--screenshots", type=pathlib.Path)
    given = parser.parse_args()
    with sync_playwright() as playwright, contextlib.ExitStack() as stack:
        browser = playwright.chromium.launch(executable_path=CHROMIUM, args=["--no-sandbox"])
        url, key = given.url, given.key
        if given.comd:
            run = stack.enter_context(dashboard_run.running(given.comd))
            url, key = dashboard_run.address(run)
            dashboard_run.wait_for_status(
                run, "judgments", lambda status: status.get("judged", 0) > 100
            )
            figures(Site(browser, url, key))
            lost_worker(Site(browser, url, key), run)
        elif not url:
            url = stack.enter_context(mock())[1]
        site = Site(browser, url, key)
        for look in [figures, workers, examples, timeline, keyboard, narrow, accessibility, quiet]:
            look(site)
        if given.screenshots:
            screenshots(site, given.screenshots)
        if given.comd:
            hostile(site, run)
        if not given.url and not given.comd:
            for look in [buttons, hidden, troubles, other_data]:
                look(browser)
        browser.close()
    if failures:
        sys.exit("\ndashboard.py: " + "\n".join([f"{len(failures)} failed", *failures]))


if __name__ == "__main__":
    main()
