//go:build !linux

package raftnode

// fileIdentity returns "": only the memos of workers reveal a copy here.
func fileIdentity(string) string { return "" }
