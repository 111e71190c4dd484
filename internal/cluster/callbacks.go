package cluster

import "slices"

// Callbacks specifies after which training steps a job pauses for its client's callbacks, and which data the callbacks
// receive. It mirrors the protobuf message StepCallbacks.
type Callbacks struct {
	Every      []int64 `json:"every,omitempty"`
	Offset     int64   `json:"offset,omitempty"`
	WithLosses bool    `json:"with_losses,omitempty"`
	WithOrder  bool    `json:"with_order,omitempty"`
}

func (c Callbacks) equal(other Callbacks) bool {
	return slices.Equal(c.Every, other.Every) && c.Offset == other.Offset && c.WithLosses == other.WithLosses && c.WithOrder == other.WithOrder
}
