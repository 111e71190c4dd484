package torchfile

// constructor identifies one of the few Python functions that a pickle is allowed to call.
type constructor int

const (
	newDict constructor = iota + 1
	newTensor
	newParameter
)

// elementType describes a PyTorch storage class, such as FloatStorage, by its safetensors dtype and its element size in
// bytes.
type elementType struct {
	dtype string
	size  int64
}

type storage struct {
	elementType
	key   string
	count int64
}

// tensor is a strided view of a PyTorch storage. Its offset and strides are measured in elements.
type tensor struct {
	storage
	offset         int64
	shape, strides []int64
}

// These limits on a tensor's rank and size keep the index arithmetic from overflowing.
const (
	maxAxes     = 16
	maxElements = 1 << 40
)

// global resolves a Python name that a pickle refers to. The names in this function are the complete allowlist, and any
// other name is an error.
func (u *unpickler) global(module, name string) any {
	switch module + " " + name {
	case "collections OrderedDict":
		return newDict
	case "torch._utils _rebuild_tensor", "torch._utils _rebuild_tensor_v2":
		return newTensor
	case "torch._utils _rebuild_parameter":
		return newParameter
	}
	t, ok := map[string]elementType{"DoubleStorage": {"F64", 8}, "FloatStorage": {"F32", 4}, "HalfStorage": {"F16", 2}, "BFloat16Storage": {"BF16", 2},
		"LongStorage": {"I64", 8}, "IntStorage": {"I32", 4}, "ShortStorage": {"I16", 2}, "CharStorage": {"I8", 1}, "ByteStorage": {"U8", 1}, "BoolStorage": {"BOOL", 1}}[name]
	if !ok || module != "torch" {
		u.fail(malformed("its pickle refers to the Python object %q, but lockstep reads only plain tensors and runs no code; %s", module+"."+name, resave))
	}
	return t
}

func (u *unpickler) construct(c constructor, args tuple) any {
	switch {
	case c == newDict && len(args) == 0:
		return &dict{}
	case c == newDict && len(args) == 1:
		return u.dictOfPairs(as[*list](u, args[0]))
	case c == newParameter && len(args) == 3: // The arguments are the data, requires_grad and the backward hooks.
		return as[*tensor](u, args[0])
	case c == newTensor && len(args) == 7:
		u.fail(malformed("a tensor is a negated or conjugated view, which is not supported; %s", resave))
	// The first four arguments are the storage, offset, shape and strides. requires_grad and the backward hooks may
	// follow.
	case c == newTensor && len(args) >= 4 && len(args) <= 6:
		t := &tensor{as[storage](u, args[0]), u.count(args[1]), u.counts(args[2]), u.counts(args[3])}
		u.expect(len(t.shape) == len(t.strides))
		return t
	}
	u.expect(false)
	return nil
}

// dictOfPairs builds a dict from a list of key-value pairs, which is how Python 2 pickled an OrderedDict.
func (u *unpickler) dictOfPairs(pairs *list) *dict {
	d := &dict{}
	for i := 0; u.err == nil && i < len(pairs.items); i++ {
		// Allow at most one copied entry per byte read so far. Otherwise a small pickle could exhaust memory by reusing
		// one long list many times.
		u.copied++
		if pair := as[*list](u, pairs.items[i]); u.expect(pair != nil && len(pair.items) == 2 && int64(u.copied) <= u.offset) {
			d.items = append(d.items, pair.items...)
		}
	}
	return d
}

// storage parses the persistent ID by which a pickle refers to a PyTorch storage. The ID is the tuple ("storage",
// class, key, device, element count). The legacy format appends None.
func (u *unpickler) storage(id tuple) storage {
	if !u.expect((len(id) == 5 || len(id) == 6 && id[5] == nil) && as[string](u, id[0]) == "storage") {
		return storage{}
	}
	s := storage{as[elementType](u, id[1]), as[string](u, id[2]), u.count(id[4])}
	earlier, shared := u.storages[s.key]
	u.expect(!shared || earlier == s)
	u.storages[s.key] = s
	return s
}

func (u *unpickler) count(v any) int64 {
	n := as[int64](u, v)
	u.expect(n >= 0 && n <= maxElements)
	return n
}

func (u *unpickler) counts(v any) (counts []int64) {
	values := as[tuple](u, v)
	counts = []int64{}
	for i := 0; u.expect(len(values) <= maxAxes) && i < len(values); i++ {
		counts = append(counts, u.count(values[i]))
	}
	return counts
}
