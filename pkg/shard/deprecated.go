package shard

// Dealer is the former name of [Sampler].
//
// Deprecated: use Sampler.
type Dealer = Sampler

// NewDealer is the former name of [NewSampler].
//
// Deprecated: use NewSampler.
func NewDealer(m *Manifest, seed uint64, lanes, globalBatch int) (*Sampler, error) {
	return NewSampler(m, seed, lanes, globalBatch)
}
