// Package arch enforces the rules of the source tree with tests, and has no other code. docs/packages.md lists the
// packages and the rules.
//
//	imports  which package may import which, and where gRPC and Raft may be used
//	purity   certain packages read no clock, start no goroutine and do no I/O
//	docs     every package and every exported name is documented
//	size     files stay short enough to be read at once
//	fused    floating-point sums round identically on arm64 and amd64
package arch
