package batchfile

// Shard holds the batches of consecutive training steps, which a client sends together.
type Shard struct {
	First   int64 // First is the training step of the first batch.
	Batches []Batch
	// Chain is the hash chain of all batches up to and including the shard's last. Chain.All is zero if the earlier
	// batches are unknown.
	Chain Chain
}

// End returns the step that follows the shard's last batch.
func (s Shard) End() int64 { return s.First + int64(len(s.Batches)) }

// Bytes returns the total size of the shard's batches.
func (s Shard) Bytes() (n int64) {
	for _, b := range s.Batches {
		n += int64(len(b))
	}
	return n
}

// Checksum returns the CRC-32C of the shard's concatenated batches.
func (s Shard) Checksum() (crc uint32) {
	for _, b := range s.Batches {
		crc = update(crc, b)
	}
	return crc
}
