package batchfile

import "errors"

// ErrEnd means that the client's data loader sent the [End] marker instead of a batch. End the job before this step.
var ErrEnd = errors.New("the client's data loader has ended the job")

// End returns the marker with which a client's data loader ends its job early. The marker is stored like a batch, so
// all ranks reach it at the same step, even after a failure.
func End() Batch {
	// This cannot fail, because the tiny batch is within all limits.
	b, _ := Encode(1, []Array{{DType: "END", Bytes: 1, Data: []byte{0}}})
	return b
}

var endDigest = End().Digest()

// IsEnd reports whether the most recently read header is that of the [End] marker.
func (r *Reader) IsEnd() bool { return r.Digest == endDigest }
