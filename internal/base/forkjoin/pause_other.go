//go:build (!amd64 && !arm64) || purego

package forkjoin

func pause() {}
