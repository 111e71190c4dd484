package priority

import "golang.org/x/sys/windows"

// Lower lowers the priority of all threads of this process, and of the children that it starts. It never raises it.
func Lower() error {
	self := windows.CurrentProcess()
	if class, err := windows.GetPriorityClass(self); err != nil || class == windows.IDLE_PRIORITY_CLASS {
		return err
	}
	return windows.SetPriorityClass(self, windows.BELOW_NORMAL_PRIORITY_CLASS)
}
