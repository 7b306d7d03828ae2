# The settings of the documentation site. scripts/site/build adds the pages and the navigation.
# They must work with MkDocs Material 8.2 (Debian 12) and 9.6 (Debian 13).
site_name: Haven
site_description: High availability for two or three Linux machines
use_directory_urls: false # so the links also work without a web server
theme:
  name: material
  font: false # the theme would load fonts from Google
  icon:
    logo: material/lighthouse
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      toggle: {icon: material/weather-night, name: Switch to the dark theme}
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      toggle: {icon: material/weather-sunny, name: Switch to the light theme}
  features: [navigation.top, content.code.copy, navigation.footer]
extra_css: [site.css]
plugins:
  - search:
      # "drbddisk" finds drbddisk::r0. Version 8.2 does not split a query alike, so _ . / must stay within a word.
      separator: '[\s\-,:=\[\]()"]+'
markdown_extensions:
  - tables
  - sane_lists
  - pymdownx.highlight
  - pymdownx.superfences
  - toc:
      permalink: true
      # The same anchors as in the repository.
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}
