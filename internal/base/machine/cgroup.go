package machine

import (
	"cmp"
	"path"
	"slices"
	"strings"
)

// cgroups returns the directories, below root, of the control groups that limit this process for a
// controller such as "memory": its own and all parents that are visible, of version 1 or 2.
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
		// A container sees only the groups from top on. If its own is not among them, top still counts.
		group, _ := strings.CutPrefix(f[2]+"/", strings.TrimSuffix(top, "/")+"/")
		for group = path.Clean("/" + group); ; group = path.Dir(group) {
			if dirs = append(dirs, path.Join(root, dir, group)); group == "/" {
				break
			}
		}
	}
	return dirs
}

// cgroupMount returns where the groups of a controller of version 1 are mounted, or with "" those of
// version 2, and which group that directory is.
func cgroupMount(root, controller string) (dir, group string) {
	dir, group = path.Join("sys/fs/cgroup", controller), "/"
	for line := range strings.Lines(read(root, "proc/self/mountinfo")) {
		before, after, _ := strings.Cut(line, " - ")
		mount, system := strings.Fields(before), strings.Fields(after)
		if len(mount) < 5 || len(system) < 3 {
			continue
		}
		if controller == "" && system[0] == "cgroup2" || system[0] == "cgroup" && lists(system[2], controller) {
			if dir, group = mount[4], mount[3]; strings.HasPrefix(dir, "/sys/fs/cgroup") {
				break
			}
		}
	}
	return dir, group
}

func lists(withCommas, name string) bool {
	return slices.Contains(strings.Split(withCommas, ","), name)
}

// least returns the lower of two limits, where 0 means none.
func least(a, b int64) int64 {
	if a == 0 || b == 0 {
		return cmp.Or(a, b)
	}
	return min(a, b)
}
