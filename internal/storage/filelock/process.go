package filelock

// process identifies the holder of a lease.
type process struct {
	// Host is for people who read the file. It proves nothing, because machines may share a name.
	Host string `json:"host"`
	// Boot names one boot of a kernel and one PID namespace, within which PID has a meaning. It is empty if unknown.
	Boot string `json:"boot,omitempty"`
	PID  int    `json:"pid"`
	// Started tells the process from a later one with the same PID.
	Started string `json:"started,omitempty"`
}

// liveness is the state of a process, as far as this machine can prove it.
type liveness int

const (
	unknown liveness = iota
	running
	ended
)
