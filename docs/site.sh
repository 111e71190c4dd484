#!/bin/sh
# Builds the manual as a site in dist/site, from all Markdown files of the repository, and fails on
# a broken link or anchor. Installs MkDocs in VENV=dist/docs-venv. To read the site with its search:
#
#	python3 -m http.server --bind 127.0.0.1 --directory dist/site
set -eu
cd "$(dirname "$0")/.."
venv=${VENV:-dist/docs-venv}
.ci/venv "$venv"
if ! cmp -s docs/site/requirements.txt "$venv/requirements.txt"; then
	"$venv/bin/pip" install -q --disable-pip-version-check -r docs/site/requirements.txt
	cp docs/site/requirements.txt "$venv"
fi
NO_MKDOCS_2_WARNING=1 "$venv/bin/python" -B -m mkdocs build --strict --config-file docs/site/mkdocs.yml
