"""MkDocs hooks that make a site of Markdown files which are written for GitHub, and stay where they are."""

import logging
import posixpath
import subprocess
from pathlib import Path
from typing import Any
from urllib.parse import unquote, urlsplit
from xml.etree.ElementTree import Element

from markdown import Extension, Markdown
from markdown.treeprocessors import Treeprocessor
from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files
from mkdocs.structure.pages import Page

ROOT = Path(__file__).resolve().parents[2]
SOURCES = "https://github.com/lockstep-ml/lockstep/blob/main/"
CONTENT = ["*.md", "*.png", "*.svg", "*.webp", ":!*/testdata/*", ":!internal/*"]

log = logging.getLogger("mkdocs.hooks")  # with --strict, a warning fails the build


class RepositoryLinks(Treeprocessor, Extension):
    """Points a link to a folder at its README, and one to a source file at the repository.

    MkDocs then checks the links to pages and images, with their anchors.
    """

    page = ""  # the path of the page that is being rendered

    def extendMarkdown(self, md: Markdown) -> None:
        md.treeprocessors.register(self, "repository_links", 1)  # before that of MkDocs

    def run(self, root: Element) -> None:
        for link in root.iter("a"):
            link.set("href", self.resolve(link.get("href", "")))

    def resolve(self, href: str) -> str:
        url = urlsplit(href)
        if url.scheme or not url.path or url.path.endswith(".md"):
            return href
        target = posixpath.normpath(posixpath.join(posixpath.dirname(self.page), unquote(url.path)))
        if (ROOT / target / "README.md").exists():
            return url._replace(path=posixpath.join(url.path, "README.md")).geturl()
        if target.startswith(("../", "/")) or not (ROOT / target).exists():
            log.warning("%s links to %s, which does not exist", self.page, href)
        return SOURCES + url._replace(path=target).geturl()


def on_config(config: MkDocsConfig) -> None:
    config.extra["links"] = RepositoryLinks()
    config.markdown_extensions.append(config.extra["links"])
    config.nav = expand(config.nav)


def expand(nav: Any) -> Any:
    """Replaces each pattern in the navigation with the pages that it matches."""
    if isinstance(nav, dict):
        return {title: expand(entry) for title, entry in nav.items()}
    if not isinstance(nav, list):
        return nav
    entries = []
    for entry in nav:
        if isinstance(entry, str) and "*" in entry:
            entries += sorted(path.relative_to(ROOT).as_posix() for path in ROOT.glob(entry))
        else:
            entries.append(expand(entry))
    return entries


def on_files(files: Files, config: MkDocsConfig) -> None:
    listed = subprocess.check_output(["git", "ls-files", "-coz", "--exclude-standard", *CONTENT], cwd=ROOT, text=True)
    for name in listed.split("\0"):
        if (ROOT / name).is_file():
            files.append(File(name, str(ROOT), config.site_dir, config.use_directory_urls))


def on_page_markdown(markdown: str, page: Page, config: MkDocsConfig, files: Files) -> None:
    config.extra["links"].page = page.file.src_uri
    if page.file.src_uri == "docs/start/troubleshooting.md":  # people search for their error message
        page.meta["search"] = {"boost": 2}
