package importer

// fill returns a slice whose element i is at(i).
func fill[T any](n int, at func(int) T) []T {
	s := make([]T, n)
	for i := range s {
		s[i] = at(i)
	}
	return s
}

// flag returns 1 for true and 0 for false.
func flag(on bool) int {
	if on {
		return 1
	}
	return 0
}
