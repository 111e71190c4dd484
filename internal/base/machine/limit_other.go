//go:build !linux

package machine

func addressSpace() int64 { return 0 }
