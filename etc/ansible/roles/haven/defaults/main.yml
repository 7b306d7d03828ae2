# The inventory group that has all machines of the cluster, also the witness.
haven_group: haven
# The cluster's name. It must be the one in the template.
haven_cluster: haven
# The template of haven.toml.
haven_template: haven.toml.j2

# For each host: it only votes.
haven_witness: false
# For each host: its address on each link. Empty: haven init and haven join choose them.
haven_addresses: []

# The packages of the services, such as postgresql. The nodes get them before the configuration is applied.
haven_packages: []

# A package on the control machine. Empty: the package haven of the host's repositories.
haven_package_file: ""
# With repositories: present keeps the installed version, and latest upgrades the cluster to the newest one.
haven_package_state: present
# How many seconds an upgrade waits for the cluster, before and after each member.
haven_upgrade_timeout: 120
# Apply a configuration even if it stops a running group, restarts a resource that it leaves unchanged,
# or takes something from clients, such as a virtual IP. Prepare a database even if its restart empties tables.
haven_force: false
