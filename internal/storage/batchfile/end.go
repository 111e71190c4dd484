package batchfile

import "errors"

// ErrEnd means that the loader has sent End in place of a batch: end the job before this step.
var ErrEnd = errors.New("the loader has ended the job")

// End returns the marker with which a loader ends its job early. It is stored like a batch, so all
// ranks meet it at the same step, also after a failure.
func End() Batch {
	b, _ := Encode(1, []Array{{DType: "END", Bytes: 1, Data: []byte{0}}}) // it is within the limits
	return b
}

var endDigest = End().Digest()

// IsEnd reports whether the last header belongs to End.
func (r *Reader) IsEnd() bool { return r.Digest == endDigest }
