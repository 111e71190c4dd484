package nn

import (
	"strconv"
)

// ownName returns the node's name in its network.
func (n *planNode) ownName() string {
	if n.name == "" {
		return strconv.Itoa(n.index)
	}
	return n.name
}
