#!/bin/bash
# Runs a command in namespaces and cgroups of its own, in which a kubelet cannot change the machine
# or reach its network. The working directory receives what would go to /run and /var. All
# processes end with the command.
set -euo pipefail

# Prints the controllers and this process's cgroup for each hierarchy of cgroup v1.
hierarchies() { awk -F: '$2 != "" { print $2, $3 }' /proc/self/cgroup; }
is_unified=$([ -e /sys/fs/cgroup/cgroup.controllers ] && echo true || echo false)

if [ "$1" != --inside ]; then
  name=dqlited-test-$$
  if $is_unified; then
    # In cgroup v2, the caller's group cannot delegate controllers, because it has processes.
    groups=("/sys/fs/cgroup/$name")
  else
    mapfile -t groups < <(hierarchies | sed "s|^\(name=\)\?\(\S*\) \(.*\)|/sys/fs/cgroup/\2\3/$name|")
  fi
  mkdir "${groups[@]}"
  trap 'find "${groups[@]}" -depth -type d -delete' EXIT
  unshare --net --mount --uts --ipc --pid --kill-child --mount-proc bash -ec '
    for group in $0; do
      for file in cpuset.cpus cpuset.mems; do
        if [ -e $group/../$file ]; then cat $group/../$file >$group/$file; fi
      done
      # Otherwise the whole node would compete for the CPUs like a single thread.
      if [ -e $group/cpu.shares ]; then echo 10240 >$group/cpu.shares; fi
      echo 0 >$group/cgroup.procs
    done
    exec unshare --cgroup "$@"' "${groups[*]}" "$0" --inside "$@"
  exit
fi
shift

mount -t sysfs -o ro sysfs /sys
if $is_unified; then
  mount -t cgroup2 cgroup2 /sys/fs/cgroup
  mkdir /sys/fs/cgroup/init
  echo 0 >/sys/fs/cgroup/init/cgroup.procs
  sed 's/\w\+/+&/g' /sys/fs/cgroup/cgroup.controllers >/sys/fs/cgroup/cgroup.subtree_control
else
  mount -t tmpfs tmpfs /sys/fs/cgroup
  hierarchies | while read -r controllers _; do
    mount --mkdir -t cgroup -o "${controllers/#name=/none,name=}" cgroup "/sys/fs/cgroup/${controllers#name=}"
  done
fi

# Kernel settings apply to the whole machine, except for those of the network. The kubelet insists
# on changing six of them, so it gets ordinary files in their place.
mount --bind /proc/sys/net /proc/sys/net
mount --rbind /proc/sys /proc/sys
mount -o remount,bind,ro /proc/sys
for setting in vm/{overcommit_memory,panic_on_oom} kernel/{panic,panic_on_oops,keys/root_max{keys,bytes}}; do
  install -D -m 0644 "/proc/sys/$setting" "root/proc/sys/$setting"
  mount --bind "root/proc/sys/$setting" "/proc/sys/$setting"
done

for directory in /run /var/lib /var/log; do
  mkdir -p "root$directory"
  mount --bind "root$directory" $directory
done
mount --make-rshared /
exec "$@"
