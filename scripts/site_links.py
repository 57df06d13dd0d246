"""A MkDocs hook that makes a page of every file outside docs/ that a page links to.

The same relative links then work in a checkout and on the site, and `--strict` checks them all.
"""

import os
import re
from pathlib import Path

from mkdocs.structure.files import File

TOP = Path(__file__).resolve().parent.parent
DOCS = TOP / "docs"
RELATIVE_LINK = re.compile(r"(?<=\]\()(?!\w+:)[^)#\s]+")


def page_of(path):
    if path.is_relative_to(DOCS):
        return path.relative_to(DOCS)
    return Path("repository", str(path.relative_to(TOP)).removesuffix(".md") + ".md")


def markdown_of(path):
    title = f"# {path.relative_to(TOP)}\n\n"
    if path.is_dir():
        names = sorted(file.name for file in path.iterdir() if file.name[0] not in "._")
        return title + "".join(f"- [{name}]({path.name}/{name})\n" for name in names)
    if path.suffix == ".md":
        return path.read_text()
    return f"{title}````{path.suffix[1:]}\n{path.read_text()}\n````\n"


def relinked(path, sources):
    """Returns the Markdown with the site's links, and appends new targets to `sources`."""

    def relink(match):
        target = (path.parent / match[0]).resolve()
        if not target.exists():
            return match[0]  # MkDocs reports it
        if not target.is_relative_to(DOCS) and target not in sources:
            sources.append(target)
        return os.path.relpath(page_of(target), page_of(path).parent)

    return RELATIVE_LINK.sub(relink, markdown_of(path))


def on_files(files, config):
    sources = [DOCS / file.src_uri for file in files.documentation_pages()]
    for path in sources:  # grows while it is read
        page, text = str(page_of(path)), relinked(path, sources)
        if file := files.get_file_from_path(page):
            file.content_string = text
        else:
            files.append(File.generated(config, page, content=text))
