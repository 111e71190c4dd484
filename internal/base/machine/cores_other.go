//go:build !darwin

package machine

// coreSpeeds returns the speed of each physical core that the process may use, or nil if the system does not tell.
func coreSpeeds() []int64 { return speedsBelow("/") }
