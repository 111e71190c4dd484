//go:build !linux && !darwin && !windows

package address

func defaultRoutes() []route { return nil }
