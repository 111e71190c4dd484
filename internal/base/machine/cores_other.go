//go:build !darwin

package machine

// coreSpeeds returns the relative speed of each physical core that the process may use, or nil if the speeds are
// unknown.
func coreSpeeds() []int64 { return speedsBelow("/") }
