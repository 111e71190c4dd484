package arrays

import (
	"context"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Name is the name of the format.
const Name = "arrays"

// maxExact is the limit up to which float32 represents every integer exactly. It is also the maximum number of classes.
const maxExact = 1 << 24

// Arrays holds the options of format arrays, which reads named arrays of any rank. The first axis of each array indexes
// the records.
type Arrays struct {
	// Inputs lists the arrays that the network reads. If it is nil, all arrays except the target are inputs, sorted by
	// name.
	Inputs []string
	// Tokens maps each input that holds token ids to the size of its vocabulary.
	Tokens map[string]int
	// Lengths maps each input that holds a record's sequence length to the maximum length. The network sees such an
	// input as a sequence of that length, with a vocabulary of one token.
	Lengths map[string]int
	// Finite lists the inputs in which -inf is an error. If there is only one input, the name "input" matches it too. A
	// job derives the list from its layers.
	Finite []string
	// Target is the name of the array to predict. If it is empty, there is no target.
	Target string
	// Classes is the number of classes of the target. Zero means that the target is numeric.
	Classes int
	// Ignore, unless it is nil, is a target value that is excluded from the loss and the metrics, like ignore_index in
	// PyTorch.
	Ignore *int
}

// Reader implements Options. It is for package dataset; programs do not call it.
func (o *Arrays) Reader() core.Reader {
	return core.Reader{Fit: o.fit, Planes: planes, Load: o.load, Each: o.each, Values: o.values,
		Hooks: core.Hooks{
			Ignored: func(string) func(string) bool { return isIgnored },
			// Estimate the shards at only a quarter of the files' size, because 8-byte numbers shrink when they are
			// encoded, and padding is not stored.
			ShardBytes: func(_, bytes int64) int64 { return bytes / 4 },
			Splitter:   func(string, int) int { return core.ExactSplitter }, // This format supports only the exact splitter.
		}}
}

// Format returns the format's entry in the catalogue of data formats.
func Format() core.Format {
	return core.Format{
		Entry: nn.Entry{
			Name:    Name,
			Summary: "named arrays in a safetensors file, an .npz file or a folder of NAME.npy files. The first axis of each array indexes the records. Values are not normalized",
			Fields: append(core.FilesFields("path", "stratify", "folds", "fold"),
				nn.Field{Name: "inputs", Type: nn.TypeTexts, Summary: "the arrays that the model gets as inputs, which layers select with `from`. By " +
					"default, all arrays except the target are inputs"},
				nn.Field{Name: "target", Type: nn.TypeText, Summary: "the array to predict"},
				nn.Field{Name: "tokens", Type: nn.TypeWeights, Min: core.Bound(0), Max: core.Bound(math.MaxInt32),
					Summary: "marks inputs that hold token IDs, and gives the vocabulary size of each, as in `{ids: 5000}`. You can also list the sizes in " +
						"the order of `inputs`, with 0 for an input of plain numbers. All other inputs are converted to float32"},
				nn.Field{Name: "lengths", Type: nn.TypeWeights, Min: core.Bound(0), Max: core.Bound(maxExact),
					Summary: "marks inputs that hold sequence lengths for the layer `pack`, and gives the maximum length of each, as in `{length: 512}`"},
				nn.Field{Name: "classes", Type: nn.TypeInteger, Min: core.Bound(2), Max: core.Bound(maxExact),
					Summary: "the number of classes, for a classification task. The target then holds a class index, counted from 0, for each record, " +
						"position or pixel. Without this field, the target is numeric"},
				nn.Field{Name: "ignore", Type: nn.TypeInteger,
					Summary: "a target value that is excluded from the loss and the metrics, like `ignore_index` in PyTorch"}),
		},
		Decode: decode,
	}
}

func decode(a nn.Args, bad core.Reporter) core.Options {
	o := &Arrays{Inputs: a.Texts("inputs"), Target: a.Text("target"), Classes: a.Int("classes")}
	for i, name := range o.Inputs {
		if name == "" || slices.Contains(o.Inputs[:i], name) {
			bad("inputs", "the input name %q is empty or listed twice; remove it", name)
		}
	}
	if a.Has("ignore") {
		o.Ignore = new(a.Int("ignore"))
	}
	switch {
	case o.Classes > 0 && o.Target == "":
		bad("classes", "classes requires a target; set data.target to the array that holds the classes")
	case o.Ignore != nil && o.Classes == 0:
		bad("ignore", "ignore only applies to classification; set data.classes to the number of classes")
	}
	o.Tokens, o.Lengths = decodeSizes(a, "tokens", bad), decodeSizes(a, "lengths", bad)
	return o
}

// decodeSizes reads a job field that assigns an integer to some of the inputs. The field is either a map by input name,
// or a list in the order of data.inputs.
func decodeSizes(a nn.Args, field string, bad core.Reporter) (byName map[string]int) {
	sizes, inputs := a.Weights(field), a.Texts("inputs")
	if list := a.Floats(field); len(list) > 0 {
		if len(list) != len(inputs) {
			bad(field, "the list does not have one number for each name in data.inputs; complete it, or name the inputs, as in {ids: %.0f}", list[0])
			return nil
		}
		sizes = map[string]float64{}
		for i, size := range list {
			sizes[inputs[i]] = size
		}
	}
	for _, name := range core.SortedKeys(sizes) {
		if sizes[name] != math.Trunc(sizes[name]) {
			bad(field, "%s has %v %s; expected an integer", name, sizes[name], field)
		}
		if byName == nil {
			byName = map[string]int{}
		}
		byName[name] = int(sizes[name])
	}
	return byName
}

func (o *Arrays) load(ctx context.Context, e *core.Env, s core.Split, m *shard.Manifest) (*core.Table, error) {
	return core.TableOf(ctx, o, e, s, m, nil)
}
