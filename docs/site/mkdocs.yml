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

nav:
  - Start:
      - README.md
      - docs/quickstart.md
      - docs/troubleshooting.md
      - CHANGELOG.md
  - Training:
      - Tables: [docs/tables.md, docs/forecasting.md, docs/recommendations.md, docs/anomalies.md]
      - Fine-tuning: [docs/pretrained.md, docs/language-models.md, docs/embeddings.md, docs/token-classification.md, docs/precision.md]
      - Your own networks: [docs/tasks.md]
      - Improving a model: [docs/runs.md, docs/tune.md, docs/continuing.md]
  - Using models: [docs/models.md, docs/serve.md, docs/export.md, docs/onnx.md]
  - Clusters: [docs/operations.md, docs/cluster-jobs.md, docs/access.md, docs/scaling.md, docs/storage.md, docs/locks.md, docs/guarantees.md]
  - APIs: [docs/python.md, docs/pytorch.md, docs/go.md, docs/api.md]
  - Reference:
      - docs/commands.md
      - Job files: [docs/job-spec.md, docs/job/*.md]
      - Clusters and models: [docs/reference/*.md]
  - Examples: [examples/README.md, examples/*/README.md]
  - Benchmarks:
      - Results: [bench/results/*.md, bench/results/large-train/*.md]
      - Methods: [bench/*/README.md]
  - Development: [ARCHITECTURE.md, CONTRIBUTING.md]
