//go:build !linux

package machine

// Bind does nothing: only Linux reports memory nodes.
func (Node) Bind() {}
