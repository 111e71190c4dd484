package priority

import "golang.org/x/sys/windows"

// Lower lowers the CPU priority of all threads of this process. Child processes inherit the new priority. If the
// priority is already lower, it stays as it is. On Windows, low priority means the class "below normal".
func Lower() error {
	self := windows.CurrentProcess()
	if class, err := windows.GetPriorityClass(self); err != nil || class == windows.IDLE_PRIORITY_CLASS {
		return err
	}
	return windows.SetPriorityClass(self, windows.BELOW_NORMAL_PRIORITY_CLASS)
}
