package batchfile

// Shard has the batches of consecutive steps, which a client sends together.
type Shard struct {
	First   int64 // its first step
	Batches []Batch
	// Chain ends with its last batch. Chain.All is zero if the earlier batches are unknown.
	Chain Chain
}

// End returns the step after its last.
func (s Shard) End() int64 { return s.First + int64(len(s.Batches)) }

// Bytes returns its size.
func (s Shard) Bytes() (n int64) {
	for _, b := range s.Batches {
		n += int64(len(b))
	}
	return n
}

// Checksum returns the CRC-32C of all its bytes.
func (s Shard) Checksum() (crc uint32) {
	for _, b := range s.Batches {
		crc = update(crc, b)
	}
	return crc
}
