package cluster

import "slices"

// Callbacks holds the step callbacks of a job's client. It mirrors the message StepCallbacks.
type Callbacks struct {
	Every      []int64 `json:"every,omitempty"`
	Offset     int64   `json:"offset,omitempty"`
	WithLosses bool    `json:"with_losses,omitempty"`
	WithOrder  bool    `json:"with_order,omitempty"`
}

func (c Callbacks) equal(other Callbacks) bool {
	return slices.Equal(c.Every, other.Every) && c.Offset == other.Offset && c.WithLosses == other.WithLosses && c.WithOrder == other.WithOrder
}
