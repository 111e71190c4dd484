package imagefile

// Moments holds the sums from which the mean and the standard deviation of one image channel follow. The sums are
// integers, so they are exact, and do not depend on the order in which images are added.
type Moments struct{ Count, Sum, Squares uint64 }

// Add adds the sums of other pixels of the same channel.
func (m *Moments) Add(other Moments) {
	m.Count += other.Count
	m.Sum += other.Sum
	m.Squares += other.Squares
}

// AddMoments adds one image, whose channels are stored one after another, to the moments of each channel.
func AddMoments(channels []Moments, image []byte) {
	size := len(image) / len(channels)
	for c := range channels {
		var sum, squares uint64
		for _, v := range image[c*size : (c+1)*size] {
			sum += uint64(v)
			squares += uint64(v) * uint64(v)
		}
		channels[c].Add(Moments{uint64(size), sum, squares})
	}
}
