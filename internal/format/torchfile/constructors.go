package torchfile

// constructor is one of the functions that a pickle may name.
type constructor int

const (
	newDict constructor = iota + 1
	newTensor
	newParameter
)

// elementType is a class of storages, with its name in safetensors and the bytes of an element.
type elementType struct {
	dtype string
	size  int64
}

type storage struct {
	elementType
	key   string
	count int64
}

// tensor is a view of a storage. Offset and strides count elements.
type tensor struct {
	storage
	offset         int64
	shape, strides []int64
}

// Limits of a tensor, which keep its arithmetic from overflowing.
const (
	maxAxes     = 16
	maxElements = 1 << 40
)

// global returns what a name stands for. This is the whole list of allowed names.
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
		u.fail(malformed("its pickle names %q, but lockstep reads only plain tensors and runs no code; %s", module+"."+name, resave))
	}
	return t
}

func (u *unpickler) construct(c constructor, args tuple) any {
	switch {
	case c == newDict && len(args) == 0:
		return &dict{}
	case c == newDict && len(args) == 1:
		return u.dictOfPairs(as[*list](u, args[0]))
	case c == newParameter && len(args) == 3: // data, requires_grad, hooks
		return as[*tensor](u, args[0])
	case c == newTensor && len(args) == 7:
		u.fail(malformed("a tensor is a negated or conjugated view; %s", resave))
	case c == newTensor && len(args) >= 4 && len(args) <= 6: // requires_grad and hooks may follow
		t := &tensor{as[storage](u, args[0]), u.count(args[1]), u.counts(args[2]), u.counts(args[3])}
		u.expect(len(t.shape) == len(t.strides))
		return t
	}
	u.expect(false)
	return nil
}

// dictOfPairs returns an OrderedDict as Python 2 wrote it.
func (u *unpickler) dictOfPairs(pairs *list) *dict {
	d := &dict{}
	for i := 0; u.err == nil && i < len(pairs.items); i++ {
		u.copied++ // the memo could repeat a long list
		if pair := as[*list](u, pairs.items[i]); u.expect(pair != nil && len(pair.items) == 2 && int64(u.copied) <= u.offset) {
			d.items = append(d.items, pair.items...)
		}
	}
	return d
}

// storage returns the storage of a persistent id: "storage", class, key, device, elements, and in the legacy format None.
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
