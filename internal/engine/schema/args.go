package schema

// Args holds the checked values of one mapping of a job file, keyed by field name. The values have their Go types, and
// defaults are filled in. A field whose value was invalid is present with the value nil.
type Args map[string]any

// Has reports whether a field was given or has a default.
func (a Args) Has(name string) bool { _, ok := a[name]; return ok }

// Int returns an integer field.
func (a Args) Int(name string) int { v, _ := a[name].(int); return v }

// Uint64 returns an integer field that may use all 64 bits. Negative values wrap around, so -1 becomes 2^64-1.
func (a Args) Uint64(name string) uint64 {
	if v, ok := a[name].(uint64); ok {
		return v
	}
	return uint64(a.Int(name))
}

// Float returns a number field.
func (a Args) Float(name string) float64 { v, _ := a[name].(float64); return v }

// Bool returns a boolean field.
func (a Args) Bool(name string) bool { v, _ := a[name].(bool); return v }

// Text returns a text field.
func (a Args) Text(name string) string { v, _ := a[name].(string); return v }

// Ints returns a field of TypeIntegers. A single integer is returned as a list with one element.
func (a Args) Ints(name string) []int { v, _ := a[name].([]int); return v }

// Floats returns a field of TypeNumbers.
func (a Args) Floats(name string) []float64 { v, _ := a[name].([]float64); return v }

// Weights returns a field of TypeWeights if it was given as a mapping from names to numbers. Otherwise it returns nil.
func (a Args) Weights(name string) map[string]float64 {
	v, _ := a[name].(map[string]float64)
	return v
}

// Texts returns a field of TypeTexts.
func (a Args) Texts(name string) []string { v, _ := a[name].([]string); return v }

// Map returns a field of TypeMap.
func (a Args) Map(name string) map[string]string { v, _ := a[name].(map[string]string); return v }

// TextsMap returns a field of TypeTextsMap.
func (a Args) TextsMap(name string) map[string][]string {
	v, _ := a[name].(map[string][]string)
	return v
}

// Mapping returns the values of a nested mapping, or nil if the mapping was not given.
func (a Args) Mapping(name string) Args { v, _ := a[name].(Args); return v }

// Mappings returns a field that holds a list of nested mappings.
func (a Args) Mappings(name string) []Args { v, _ := a[name].([]Args); return v }

// Nodes returns a field that lists entries of the catalogue, such as layers.
func (a Args) Nodes(name string) []Node { v, _ := a[name].([]Node); return v }

// Node returns a field that names one entry of the catalogue, or the zero Node if it is
// not given.
func (a Args) Node(name string) Node { v, _ := a[name].(Node); return v }
