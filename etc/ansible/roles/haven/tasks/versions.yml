- name: Ask for the version of the package
  ansible.builtin.command: /usr/sbin/havend --version
  register: haven_version_result
  changed_when: false
  check_mode: false

- name: Ask for the version of the daemon
  ansible.builtin.command: haven --json status
  register: haven_status_result
  changed_when: false
  failed_when: false
  check_mode: false
  no_log: true # it is long
