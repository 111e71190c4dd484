package weights

import (
	"cmp"
	"io"
	"path/filepath"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/jobinput/startmodel"
	"github.com/lockstep-ml/lockstep/internal/models/delta"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Origin describes the data on which the model in a job's start.weights file was trained.
type Origin struct {
	// Data describes how the model's training data was encoded. Only its fields Input and Fit are set.
	Data  *shard.Manifest
	names []string // the file's tensor names, after the job's rename rules
}

// OriginOf reads the header of the start.weights file to learn how its training data was encoded. It returns nil if the
// job has no such file, or if the file does not record the encoding. If the job has a vocabulary file, the result
// contains only that vocabulary.
func OriginOf(s *job.Start, root string) (*Origin, error) {
	if s.Vocabulary != "" {
		tokens, err := readVocabulary(s, root, io.Discard)
		if err != nil {
			return nil, err
		}
		return &Origin{Data: &shard.Manifest{Fit: shard.Fit{Vocabulary: specialFirst(tokens)}}}, nil
	}
	if filepath.Ext(s.Weights) != ".safetensors" {
		return nil, nil // Only safetensors files record their data. Load reports an unsupported file type.
	}
	f, err := open(s, root)
	if err != nil {
		return nil, err
	}
	defer f.Close() // The file is only read, so an error from Close does not matter.
	names, metadata, err := safetensors.ReadHead(f)
	// A delta file stores only the differences from a base model, so take the tensor names from its own list. Ignore
	// the error: Load reports a damaged file.
	if d, _ := delta.Peek(s.Scope, s.Scope.Path(root, s.Weights)); d != nil {
		names = d.Names()
	}
	var o Origin
	if err = cmp.Or(err, startmodel.CheckReader(metadata)); err == nil {
		o.Data, err = shard.CodingOf(metadata)
	}
	if err != nil {
		return nil, fieldErrorf("start.weights", "%s: %v", f.Name(), err)
	}
	for _, name := range names {
		if name, ok := s.Name(name); ok {
			o.names = append(o.names, name)
		}
	}
	if o.Data == nil {
		return nil, nil
	}
	return &o, nil
}

// Ends reports whether the start.weights file has weights for the network's input layers, and whether it has weights
// for its output layers. If it has them, the new data's inputs or targets, respectively, must be encoded as they were
// for the old model, so that those weights keep their meaning.
func (o *Origin) Ends(plan *nn.Plan) (input, output bool) {
	in, out := plan.Ends()
	has := func(name string) bool { return slices.Contains(o.names, name) }
	return slices.ContainsFunc(in, has), slices.ContainsFunc(out, has)
}

// growth extends the tensors of a start.weights file to cover words, columns and classes that are in the new data but
// were not in the file's training data.
//
// A new word is initialized as a copy of the unknown token, so the network treats it as before at first. A new numeric
// input gets zero weights, so it has no effect at first. A new class is initialized as the mean of the existing
// classes.
type growth struct {
	input, output     []string // names of the tensors of the input layers and of the output layers
	inputs, oldInputs []string // names of the words or columns in the new data and in the old data
	targets           []labels
	ensembles         []string // ensembles lists the output tensors whose first axis indexes the members of an ensemble.
	unknown           int      // index of the unknown token, or -1 if the input is numeric
	// foreign is true if the old tokens come from the vocabulary file of an embedding that another program trained.
	// They may then be in a different order than in the new data.
	foreign     bool
	addedInputs bool // true once a tensor has been extended for new words or columns

	// resizes describes how each tensor must be extended for the input features that start.grow adds. It is keyed by
	// tensor name.
	resizes  map[string]resize
	features int  // the number of input features that start.grow adds
	resized  bool // true once a tensor has been extended for the input features that start.grow adds
}

// labels holds the names of one target's classes, labels or tags, both in the new data (now) and in the data that the
// loaded weights were trained on (then).
type labels struct {
	now, then []string
	extended  bool // true once a tensor has been extended for new classes of this target
}

// labelsOf matches each target of the new dataset with the same target of the old dataset, and returns the class names
// of both.
func labelsOf(now, then *shard.Manifest) []labels {
	all := []labels{{now: now.ClassNames(), then: then.ClassNames()}}
	for _, c := range now.Fit.Target {
		for _, old := range then.Fit.Target {
			if c.Name == old.Name || len(now.Fit.Target)+len(then.Fit.Target) == 2 {
				all = append(all, labels{now: c.Categories, then: old.Categories})
			}
		}
	}
	return all
}

// newGrowth compares the new data with the data that the start.weights file was trained on, to find out how the file's
// tensors must be extended. It returns nil if either of the two is unknown.
func newGrowth(s *job.Start, plan *nn.Plan, metadata map[string]string, vocabulary []string, data *shard.Manifest) (*growth, error) {
	then, err := shard.CodingOf(metadata)
	if vocabulary != nil && data != nil {
		then = &shard.Manifest{Input: data.Input, Fit: shard.Fit{Vocabulary: vocabulary}}
	}
	if err != nil {
		return nil, fieldErrorf("start.weights", "%s: %v", s.Weights, err)
	}
	if then == nil || data == nil {
		return nil, nil
	}
	g := &growth{inputs: data.InputNames(), oldInputs: then.InputNames(), targets: labelsOf(data, then), unknown: -1}
	g.foreign = vocabulary != nil
	g.input, g.output = plan.Ends()
	// Named inputs are only extended if the job sets start.grow, which is handled below.
	if len(data.Input.Features) > 0 {
		g.input = nil
	}
	if s.Grow && data.Input.Tokens == 0 {
		g.input = nil
		if g.resizes, g.features, err = resizesOf(plan, data, then); err != nil {
			return nil, wrapFieldError("start.grow", err)
		}
	}
	_, layers := plan.Graph()
	for _, l := range layers {
		if l.Kind == "ensemble_head" {
			g.ensembles = append(g.ensembles, l.ParamNames...)
		}
	}
	if data.Input.Tokens > 0 {
		// An input of categorical IDs has no "<unknown>" token in its vocabulary, and uses index 0 for unknown IDs.
		g.unknown = max(slices.Index(g.oldInputs, unknownToken), 0)
	}
	return g, nil
}

// vocabularyMismatch reports whether t is an embedding whose number of rows differs from the number of tokens in the
// job's vocabulary file.
func (g *growth) vocabularyMismatch(t *safetensors.Tensor, name string) bool {
	return g != nil && g.foreign && slices.Contains(g.input, name) && len(t.Shape) > 0 && t.Shape[0] != len(g.oldInputs)
}

// unknownRow returns the index of the embedding row that is copied to initialize new tokens. It returns zeroRow if the
// vocabulary file has no unknown token.
func (g *growth) unknownRow() int {
	if g.foreign && !slices.Contains(g.oldInputs, unknownToken) {
		return zeroRow
	}
	return g.unknown
}

// extend tries to give t the shape that the network needs, by adding or reordering entries for inputs or classes. It
// reports whether it succeeded.
func (g *growth) extend(t *safetensors.Tensor, name string, want []int) bool {
	if !g.mayExtend(t.Shape, want) {
		return false
	}
	if r, ok := g.resizes[name]; ok && r.apply(t) {
		g.resized = true
		if slices.Equal(t.Shape, want) {
			return true
		}
	}

	var grown bool
	switch axis := g.classAxis(name); {
	case slices.Contains(g.output, name) && (t.Shape[axis] != want[axis] || g.foreign && len(g.targets[0].then) > 0):
		return g.extendOutput(t, want, axis)
	case slices.Contains(g.input, name) && g.unknown >= 0:
		grown = grow(t, want, 0, g.oldInputs, g.inputs, g.unknownRow())
	case slices.Contains(g.input, name) && len(want) > 1:
		grown = grow(t, want, 1, g.oldInputs, g.inputs, zeroRow)
	}
	g.addedInputs = g.addedInputs || grown
	return grown
}

// classAxis returns the axis of an output tensor that has an entry for each class.
func (g *growth) classAxis(name string) int {
	if slices.Contains(g.ensembles, name) {
		return 1
	}
	return 0
}

// extendOutput adds entries for new classes to a tensor of an output layer. It finds the tensor's target by comparing
// the numbers of classes. If several targets have the same sizes, the choice does not matter, because new classes
// always come after the old ones.
func (g *growth) extendOutput(t *safetensors.Tensor, want []int, axis int) bool {
	old := t.Shape[axis]
	for i, l := range g.targets {
		fill := meanRow
		// In a language model the classes are the input tokens, so a new class starts as the unknown token.
		if g.unknown >= 0 && slices.Equal(l.now, g.inputs) {
			fill = g.unknownRow()
		}
		if !grow(t, want, axis, l.then, l.now, fill) {
			continue
		}
		g.addedInputs = g.addedInputs || fill != meanRow
		for j := i; j < len(g.targets) && fill == meanRow; j++ {
			o := &g.targets[j]
			o.extended = o.extended || len(o.then) == old && len(o.now) == want[axis]
		}
		return true
	}
	return false
}

// grow rearranges one axis of a tensor whose entries stand for names, such as words or classes. The two lists hold the
// current names and the new ones. The last argument selects how entries for added names are initialized (see [gather]).
// If the result would not have the wanted shape, grow leaves t unchanged and returns false.
func grow(t *safetensors.Tensor, want []int, axis int, from, to []string, fill int) bool {
	rest := slices.Clone(t.Shape)
	rest[axis] = want[axis]
	if t.Shape[axis] != len(from) || want[axis] != len(to) || !slices.Equal(rest, want) {
		return false
	}
	widen(t)
	if len(t.F32) > 0 { // A tensor that was read without its values only needs the new shape.
		t.F32 = gather(t.F32, t.Shape, axis, places(from, to), fill)
	}
	t.Shape = want
	return true
}

// mayExtend reports whether [growth.extend] might change a tensor. The arguments are the tensor's shape in the file and
// the shape that the network needs. The result is false if g is nil.
func (g *growth) mayExtend(shape, want []int) bool {
	return g != nil && len(shape) == len(want) && (g.foreign || !slices.Equal(shape, want)) && len(want) > 0 && !slices.Contains(shape, 0)
}

// places compares an old list of names (the first argument) with a new one. For each name in the new list, it returns
// the index in the old list, or -1 if the name is not there.
func places(from, to []string) []int {
	at := make(map[string]int, len(from))
	for i, name := range from {
		at[name] = i
	}
	out := make([]int, len(to))
	for i, name := range to {
		out[i] = -1
		if n, ok := at[name]; ok {
			out[i] = n
		}
	}
	return out
}

// These special values of gather's fill argument initialize a new row with zeros, or with the mean of the existing
// rows. A non-negative fill is the index of a row to copy instead.
const (
	zeroRow = -1
	meanRow = -2
)

// gather returns a tensor whose i-th row along axis is row places[i] of x, where x has the shape dims. A negative index
// marks a new row. New rows are initialized according to fill, which is zeroRow, meanRow, or the index of a row to
// copy.
func gather(x []float32, dims []int, axis int, places []int, fill int) []float32 {
	outer, inner := 1, 1
	for i, d := range dims {
		if i < axis {
			outer *= d
		} else if i > axis {
			inner *= d
		}
	}
	n := dims[axis]
	out := make([]float32, outer*len(places)*inner)
	for o := range outer {
		block := x[o*n*inner : (o+1)*n*inner]
		for i, from := range places {
			row := out[(o*len(places)+i)*inner:][:inner]
			if from < 0 {
				from = fill
			}
			switch {
			case from >= 0:
				copy(row, block[from*inner:])
			case from == meanRow:
				for k := range row {
					sum := 0.0
					for j := k; j < len(block); j += inner {
						sum += float64(block[j])
					}
					row[k] = float32(sum / float64(n))
				}
			}
		}
	}
	return out
}

// added returns the number of new inputs, and the names of the new classes, for which tensors have been extended.
func (g *growth) added() (inputs int, classes []string) {
	if g == nil {
		return 0, nil
	}
	for _, at := range places(g.oldInputs, g.inputs) {
		if g.addedInputs && at < 0 {
			inputs++
		}
	}
	for _, l := range g.targets {
		for i, at := range places(l.then, l.now) {
			if l.extended && at < 0 && !slices.Contains(classes, l.now[i]) {
				classes = append(classes, l.now[i])
			}
		}
	}
	return inputs, classes
}
