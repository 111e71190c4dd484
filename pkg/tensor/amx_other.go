//go:build !linux || !amd64 || purego

package tensor

// findAMX returns nil: AMX is used only on Linux.
func findAMX() *amxUnit { return nil }
