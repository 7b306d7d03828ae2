- name: Install the package from a repository
  ansible.builtin.package:
    name: haven
    state: "{{ haven_package_state }}"
  register: haven_from_repository
  when: not haven_package_file

- name: Install the package from a file
  when: haven_package_file | length > 0 and not (ansible_check_mode and haven_package is changed)
  block:
    - name: Install the deb
      ansible.builtin.apt:
        deb: /var/cache/haven-package/{{ haven_package_file | basename }}
      register: haven_from_deb
      when: haven_package_file.endswith('.deb')

    - name: Install the rpm
      ansible.builtin.package:
        name: /var/cache/haven-package/{{ haven_package_file | basename }}
      register: haven_from_rpm
      when: haven_package_file.endswith('.rpm')
