galaxy_info:
  author: The Haven authors
  description: Installs Haven, forms a high availability cluster, and applies its configuration
  license: Apache-2.0
  min_ansible_version: "2.14"
dependencies: []
