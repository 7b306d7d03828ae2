# The role writes no file of Haven's, and restarts havend only with haven node renew. The cluster keeps its own key and
# haven.toml, so a run cannot undo a change of the key, or give two nodes different files.

- name: Copy the package
  ansible.builtin.copy:
    src: "{{ haven_package_file }}"
    dest: /var/cache/haven-package/
    mode: "0644"
  register: haven_package
  when: haven_package_file | length > 0

- name: Refresh the lists of the repositories
  ansible.builtin.package:
    update_cache: true
  changed_when: false
  when: not haven_package_file and haven_package_state == 'latest'

- name: Look for the files of a node
  ansible.builtin.stat:
    path: "{{ item }}"
    get_checksum: false
    get_mime: false
    get_attributes: false
  loop:
    - /etc/haven/key
    - /etc/haven/unfinished # an init or join that was interrupted leaves it
    - /usr/sbin/havend
  register: haven_files

- name: Note whether this machine is a node
  ansible.builtin.set_fact:
    haven_is_node: "{{ haven_files.results[0].stat.exists and not haven_files.results[1].stat.exists }}"
    haven_has_package: "{{ haven_files.results[2].stat.exists }}"

- name: Install
  ansible.builtin.import_tasks: install.yml
  when: not (haven_is_node and haven_has_package)

- name: Install the packages of the services
  ansible.builtin.package:
    name: "{{ haven_packages }}"
  when: haven_packages | length > 0 and not haven_witness | bool

- name: Ensure that havend is running
  ansible.builtin.systemd:
    name: havend
    enabled: true
    state: started
  when: haven_is_node

# This comes before the configuration, which may use keys of the new version.
- name: Upgrade
  ansible.builtin.import_tasks: upgrade.yml
  when: haven_is_node and haven_has_package
  tags: haven_upgrade

- name: Group the hosts by membership
  ansible.builtin.set_fact:
    haven_old: "{{ machines | selectattr('haven_is_node') | map(attribute='inventory_hostname') | list }}"
    haven_new: "{{ machines | rejectattr('haven_is_node') | map(attribute='inventory_hostname') | list }}"
    haven_votes_only: "{{ haven_witness | bool }}"
    haven_address_options: "{{ haven_addresses | map('regex_replace', '^', '--address=') | list }}"
  vars:
    machines: "{{ groups[haven_group] | select('in', ansible_play_batch) | map('extract', hostvars) | list }}"

- name: Choose the node that runs the commands
  ansible.builtin.set_fact:
    haven_leader: >-
      {{ (haven_old or haven_new) | map('extract', hostvars) | rejectattr('haven_votes_only')
         | map(attribute='inventory_hostname') | first | default('') }}

# A host that is excluded from the play, or unreachable, may already run the cluster.
- name: Make sure that no second cluster is created
  ansible.builtin.assert:
    that:
      - haven_leader | length > 0
      - haven_old | length > 0 or haven_new | length == groups[haven_group] | length
    fail_msg: >-
      The play must reach a node of the cluster that is not a witness or, for a new cluster, all machines
      of the group {{ haven_group }} at once. Run it without --limit and serial.
    quiet: true

- name: Form and configure the cluster
  ansible.builtin.include_tasks: cluster.yml
  when: inventory_hostname == haven_leader
