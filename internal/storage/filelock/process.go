package filelock

// process identifies the holder of a lease.
type process struct {
	// Host is the host name, for people who read the file. The code does not rely on it, because machines may share a
	// name.
	Host string `json:"host"`
	// Boot identifies the kernel boot and the PID namespace in which PID is valid. It is empty if they are unknown.
	Boot string `json:"boot,omitempty"`
	PID  int    `json:"pid"`
	// Started is the process's start time, which distinguishes it from a later process with the same PID.
	Started string `json:"started,omitempty"`
}

// liveness is whether a process is running, as far as this machine can determine.
type liveness int

const (
	unknown liveness = iota
	running
	ended
)
