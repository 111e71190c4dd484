package machine

import (
	"cmp"
	"path"
	"slices"
	"strings"
)

// cgroups returns the directories of the control groups that limit this process for a controller such as "memory". They
// are the process's own group and all of its visible ancestors, in cgroup v1 or v2. All paths are prefixed with root.
func cgroups(root, controller string) (dirs []string) {
	for line := range strings.Lines(read(root, "proc/self/cgroup")) {
		f := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(f) < 3 || f[1] != "" && !lists(f[1], controller) {
			continue
		}
		wanted := controller
		if f[1] == "" {
			wanted = ""
		}
		dir, top := cgroupMount(root, wanted)
		// A container sees only a subtree of the cgroup hierarchy, and the variable top holds the root of that subtree.
		// If the process's own group lies outside the subtree, the limits of that root still apply.
		group, _ := strings.CutPrefix(f[2]+"/", strings.TrimSuffix(top, "/")+"/")
		for group = path.Clean("/" + group); ; group = path.Dir(group) {
			dirs = append(dirs, path.Join(root, dir, group))
			if group == "/" {
				break
			}
		}
	}
	return dirs
}

// cgroupMount returns the mount point of a cgroup v1 controller, or of the cgroup v2 hierarchy if the controller is "".
// It also returns the control group that is mounted there.
func cgroupMount(root, controller string) (dir, group string) {
	dir, group = path.Join("sys/fs/cgroup", controller), "/"
	for line := range strings.Lines(read(root, "proc/self/mountinfo")) {
		before, after, _ := strings.Cut(line, " - ")
		mount, system := strings.Fields(before), strings.Fields(after)
		if len(mount) < 5 || len(system) < 3 {
			continue
		}
		if controller == "" && system[0] == "cgroup2" || system[0] == "cgroup" && lists(system[2], controller) {
			dir, group = mount[4], mount[3]
			if strings.HasPrefix(dir, "/sys/fs/cgroup") {
				break
			}
		}
	}
	return dir, group
}

func lists(withCommas, name string) bool {
	return slices.Contains(strings.Split(withCommas, ","), name)
}

// least returns the lower of two limits, where 0 means unlimited.
func least(a, b int64) int64 {
	if a == 0 || b == 0 {
		return cmp.Or(a, b)
	}
	return min(a, b)
}
