# The site that docs/site.sh builds. Paths of pages begin at the root of the repository: see hooks.py.
site_name: lockstep
docs_dir: static
site_dir: ../../dist/site
use_directory_urls: false
hooks: [hooks.py]
extra_css: [site.css]
extra_javascript: [search.js]

theme:
  name: material
  font: false # the site loads nothing from other hosts
  features: [navigation.tabs, navigation.sections, navigation.footer, search.highlight]
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default}
    - {media: "(prefers-color-scheme: dark)", scheme: slate}

plugins:
  - search:
      separator: '[\s\-.,;:=/()\[\]]+'
      fields: {title: {boost: 2.0}} # by default, half of a flag's name in a heading outranks all of it in the text

markdown_extensions:
  - pymdownx.highlight
  - pymdownx.superfences
  - toc:
      permalink: true
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}} # the anchors of GitHub

validation: {omitted_files: warn, absolute_links: warn, unrecognized_links: warn, anchors: warn}

not_in_nav: |
  /examples/*/data/
  /python/
  /docs/*.md
  !/docs/README.md
  /docs/job/

nav:
  - Start:
      - README.md
      - docs/README.md
      - docs/start/quickstart.md
      - docs/start/troubleshooting.md
      - CHANGELOG.md
  - Guides:
      - Tables: [docs/guides/tables.md, docs/guides/forecasting.md, docs/guides/recommendations.md, docs/guides/anomalies.md]
      - Images: docs/guides/images.md
      - Fine-tuning: [docs/guides/pretrained.md, docs/guides/language-models.md, docs/guides/embeddings.md, docs/guides/token-classification.md, docs/guides/precision.md]
      - Your own networks: [docs/guides/tasks.md]
      - Improving a model: [docs/guides/runs.md, docs/guides/tune.md, docs/guides/continuing.md]
      - Using models: [docs/guides/models.md, docs/guides/serve.md, docs/guides/export.md, docs/guides/onnx.md]
      - Clusters: [docs/guides/launch.md, docs/guides/operations.md, docs/guides/cluster-jobs.md, docs/guides/access.md, docs/guides/scaling.md, docs/guides/storage.md, docs/guides/backups.md, docs/guides/upgrading.md]
      - Libraries: [docs/guides/python.md, docs/guides/pytorch.md, docs/guides/loaders.md, docs/guides/go.md]
  - Concepts: [docs/concepts/*.md]
  - Reference:
      - docs/reference/commands.md
      - Data: [docs/reference/job/data.md, docs/reference/job/files.md, docs/reference/job/table-files.md, docs/reference/job/columns.md, docs/reference/job/images.md, docs/reference/job/arrays.md, docs/reference/job/formats.md]
      - Job files: [docs/reference/job-spec.md, docs/reference/defaults.md, docs/reference/job/anomalies.md, docs/reference/job/augment.md, docs/reference/job/continuing.md, docs/reference/job/embeddings.md, docs/reference/job/fields.md, docs/reference/job/forecasting.md, docs/reference/job/language.md, docs/reference/job/layers.md, docs/reference/job/loss.md, docs/reference/job/metrics.md, docs/reference/job/model.md, docs/reference/job/optimizer.md, docs/reference/job/pretrained.md, docs/reference/job/recipe.md, docs/reference/job/recommendations.md, docs/reference/job/schedule.md, docs/reference/job/slow-networks.md, docs/reference/job/syntax.md, docs/reference/job/tables.md, docs/reference/job/tagged.md]
      - Clusters and models: [docs/reference/python.md, docs/reference/pytorch.md, docs/reference/api.md, docs/reference/certificates.md, docs/reference/backups.md, docs/reference/metrics.md, docs/reference/runs.md, docs/reference/searches.md, docs/reference/records.md, docs/reference/serve.md, docs/reference/export.md, docs/reference/onnx.md]
  - Examples: [examples/README.md, examples/*/README.md]
  - Benchmarks:
      - Results: [bench/results/*.md, bench/results/large-train/*.md]
      - Methods: [bench/*/README.md]
  - Development: [ARCHITECTURE.md, CONTRIBUTING.md, docs/packages.md, python/ARCHITECTURE.md]
