# These tasks run on the members that have a package already.

- name: Find out whether the package would change
  ansible.builtin.import_tasks: install.yml
  check_mode: true

- name: Compare the daemon with the package
  ansible.builtin.import_tasks: versions.yml

- name: Note whether this member needs an upgrade
  ansible.builtin.set_fact:
    haven_is_outdated: >-
      {{ haven_from_repository is changed or haven_from_deb is changed or haven_from_rpm is changed
         or (ansible_check_mode and haven_package is changed) or haven_daemon_is_stale }}

- name: Report that this member would be upgraded
  ansible.builtin.debug:
    msg: "{{ inventory_hostname }} would be upgraded from {{ haven_running }}"
  changed_when: true
  when: ansible_check_mode and haven_is_outdated

# Every member passes through each turn, so that the turns follow each other, and a failure ends the play for all.
- name: Upgrade the members, one at a time
  ansible.builtin.include_tasks: upgrade_member.yml
  loop: "{{ haven_outdated }}"
  loop_control:
    loop_var: haven_member
  when: not ansible_check_mode

- name: Wait for the upgraded cluster
  ansible.builtin.include_tasks: wait.yml
  vars:
    haven_failure: The cluster has not come back after the upgrade
  when: not ansible_check_mode and haven_outdated | length > 0
