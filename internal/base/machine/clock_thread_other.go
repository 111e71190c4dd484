//go:build !linux && !darwin

package machine

import "time"

// ThreadTime returns 0, because this system has no precise clock for the CPU time of a thread.
func ThreadTime() time.Duration { return 0 }
