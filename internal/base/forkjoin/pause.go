//go:build (amd64 || arm64) && !purego

package forkjoin

// pause tells the CPU that this thread is spinning, so that it can favor the SMT sibling and save power.
func pause()
