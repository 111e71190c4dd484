//go:build !linux

package raftnode

// fileIdentity returns "", because distinguishing a file from its copy is implemented only on Linux. Elsewhere, a data
// directory that was restored from a copy is detected only through the records (memos) that workers keep.
func fileIdentity(string) string { return "" }
