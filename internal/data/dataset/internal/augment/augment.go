// Package augment applies random changes to the training records of a batch: crops, flips, rotations, color jitter,
// erasing, noise and mixup.
//
// A job divides each batch into fixed slices called lanes, which any worker may load. Every random number is a function
// of (seed, index of the augmentation, epoch, step, lane, row), so a lane's augmented records do not depend on which
// worker loads them. Applying augmentations does not allocate memory.
package augment

import (
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// classAugmentation is the nn.Entry.Class of the entries in Catalogue.
const classAugmentation = "augmentation"

// Catalogue lists the augmentations that a job can use, in the order of the documentation. To add one, write a function
// that returns its augmentKind, and list it in AugmentKinds.
func Catalogue() []nn.Entry {
	kinds := AugmentKinds()
	entries := make([]nn.Entry, len(kinds))
	for i, k := range kinds {
		entries[i] = k.Entry
		entries[i].Class = classAugmentation
	}
	return entries
}

// AugmentKinds returns the table of augmentations.
func AugmentKinds() []augmentKind {
	return []augmentKind{cropKind(), resizeCropKind(), flipKind(), rotationKind(), colorKind(), eraseKind(), noiseKind(), mixupKind()}
}

// augmentKind describes one kind of augmentation. Entry is the schema of its job fields. The function in the field fit
// checks that the settings suit the dataset's records, and builds the augmenter.
type augmentKind struct {
	nn.Entry
	fit func(s *augmentSite) augmenter
}

// augmenter modifies the records of one micro-batch in place. It must take all random numbers from m.draws, so that the
// result is a pure function of the records and of (seed, index of the augmentation, epoch, step, lane, row).
type augmenter interface {
	apply(m *Workspace)
}

// augmentSite holds what is needed to build one augmentation: its settings, and the input and targets that it will work
// on. It also collects the validation errors.
type augmentSite struct {
	nn.Args
	in      nn.Value
	targets []nn.Target
	path    string
	errs    nn.Errors
}

func (s *augmentSite) fail(field, format string, args ...any) {
	path := s.path
	if field != "" {
		path += "." + field
	}
	s.errs = append(s.errs, nn.Error{Path: path, Msg: fmt.Sprintf(format, args...)})
}

// requireImage reports whether the records are images, and records an error if they are not.
func (s *augmentSite) requireImage(kind string) bool {
	if len(s.in.Shape) != 3 || s.in.Tokens > 0 {
		s.fail("", "%s needs images of shape (channels, height, width), but each record has %s", kind, recordName(s.in))
		return false
	}
	return true
}

// requireMovablePixels validates an augmentation that moves pixels, and reports whether the records are images. It
// records an error if they are not, or if a per-pixel target would have to move together with the input.
func (s *augmentSite) requireMovablePixels(kind string) bool {
	if !s.requireImage(kind) {
		return false
	}
	if i := slices.IndexFunc(s.targets, func(t nn.Target) bool { return len(t.Shape) > 1 }); i >= 0 {
		s.fail("", "%s cannot be used with a per-pixel target of shape %s, because it would move the pixels of the input but not of the target. "+
			"Remove this augmentation, and add augmented copies to the dataset yourself",
			kind, wording.Shape(s.targets[i].Shape))
	}
	return true
}

// requireFloats records an error if the input consists of tokens instead of floats.
func (s *augmentSite) requireFloats(kind string) {
	if s.in.Tokens > 0 {
		s.fail("", "%s needs numeric inputs, but each record has %s", kind, recordName(s.in))
	}
}

// limit returns a pointer to v, for use as the minimum or maximum of an nn.Field.
func limit(v float64) *float64 { return &v }

func recordName(in nn.Value) string {
	if in.Tokens > 0 {
		return wording.Plural(in.Shape[0], "token")
	}
	return "the shape " + wording.Shape(in.Shape)
}

// Check validates a list of augmentations against a dataset's inputs and targets, and returns any problems as
// nn.Errors. mixed is true if the list includes mixup, which blends pairs of records.
func Check(nodes []nn.Node, in nn.Input) (mixed bool, err error) {
	fitted, err := fitAugment(nodes, in)
	return slices.ContainsFunc(fitted, mixes), err
}

func mixes(a augmenter) bool { _, ok := a.(mixup); return ok }

// fitAugment validates a job's list of augmentations against its records, and builds an augmenter for each.
func fitAugment(nodes []nn.Node, in nn.Input) ([]augmenter, error) {
	kinds := AugmentKinds()
	names := make([]string, len(kinds))
	for i, k := range kinds {
		names[i] = k.Name
	}
	var errs nn.Errors
	var fitted []augmenter
	features := in.AllFeatures()
	for _, n := range nodes {
		site := &augmentSite{in: features[0].Value, targets: in.AllTargets(), path: n.Path}
		i := slices.Index(names, n.Kind)
		if i < 0 {
			site.fail("", "there is no augmentation %q%s", n.Kind, suggest.DidYouMeanThen(n.Kind, names, "expected one of "+strings.Join(names, ", ")))
			errs = append(errs, site.errs...)
			continue
		}
		if len(features) > 1 || features[0].Variable {
			site.fail("", "%s does not support named inputs if there are several, or if their size varies; "+
				"remove this augmentation, or remove data.inputs", n.Kind)
		} else if n.Kind == mixupName && in.AllTargets()[0].Name != "" {
			// Named targets can have masks, which mixup cannot blend.
			site.fail("", "%s does not support named targets; remove this augmentation, or remove the job's outputs section", n.Kind)
		} else {
			site.Args, site.errs = kinds[i].Args(n)
			if len(site.errs) == 0 {
				fitted = append(fitted, kinds[i].fit(site))
			}
		}
		if n.Kind == mixupName && slices.ContainsFunc(fitted[:max(len(fitted)-1, 0)], mixes) {
			site.fail("", "mixup is listed twice; remove one")
		}
		errs = append(errs, site.errs...)
	}
	if len(errs) > 0 {
		return nil, errs
	}
	return fitted, nil
}

// Pipeline is the sequence of augmentations that a dataset.Set applies to its batches.
type Pipeline struct {
	seed  uint64
	steps []augmenter
	pixel pixelScale
	dims  [3]int // dims holds the channels, height and width of an image. It is zero if the records are not images.
}

// pixelScale describes how pixels are normalized in a batch. In channel c, an intensity p between 0 (black) and 1
// (white) is stored as black[c] + p*gain[c].
type pixelScale struct{ black, gain []float32 }

// pixelScaleOf derives the pixelScale from the shift and the scale with which each channel's bytes are normalized.
func pixelScaleOf(columns []shard.Column, channels int) pixelScale {
	var p pixelScale
	for c := range channels {
		shift, scale := 0.0, 255.0
		if len(columns) > 0 {
			col := columns[c%len(columns)]
			shift, scale = col.Shift, col.Scale
		}
		p.black = append(p.black, float32(-shift/scale))
		p.gain = append(p.gain, float32(255/scale))
	}
	return p
}

// Workspace holds the micro-batch that is being augmented, along with its random numbers and scratch memory.
type Workspace struct {
	draws
	*Pipeline
	rows    int
	x       []float32 // x holds the inputs, with the shape (rows, input values per record).
	y       []float32 // y holds the numeric targets, with the shape (rows, target values per record), or is nil.
	weights []float32 // weights holds the loss weight of each record, or is nil.
	classes []int32   // classes holds the class targets, with the shape (rows, targets per record), or is nil.
	others  []int32   // the classes of each record's mixup partner; nil without mixup
	shares  []float32 // shares holds the weight of each record in its mixup blend. It is nil without mixup.
	spare   []float32 // scratch space for one record
	image   canvas    // the image that is being modified
}

// draws are the random numbers of one augmentation for one micro-batch.
type draws struct{ stream philox.Stream }

// block returns the i-th group of four random 32-bit words for the record in the given row. Each record has 2^32 such
// blocks.
func (d draws) block(row, i int) [4]uint32 {
	return d.stream.Block(uint64(row)<<32 | uint64(uint32(i)))
}

// unit maps a random word to a number in [0, 1).
func unit(w uint32) float64 { return float64(float64(w) * 0x1p-32) }

// within maps a random word to a number in [lo, hi).
func within(w uint32, lo, hi float64) float64 { return lo + float64((hi-lo)*unit(w)) }

// Extend allocates the extra fields that mixup needs in a new batch, if the pipeline includes mixup. It may be called
// on a nil Pipeline.
func (a *Pipeline) Extend(b *nn.Batch) {
	if a != nil && slices.ContainsFunc(a.steps, mixes) {
		b.Shares = make([]float32, cap(b.Records))
		b.Others = make([]int32, len(b.Targets[0].I32))
	}
}

// Apply augments the records of the batch b in place, one micro-batch at a time. It may be called on a nil Pipeline.
func (a *Pipeline) Apply(b *nn.Batch, m *Workspace) {
	if a == nil || b.Len() == 0 {
		return
	}
	if b.Shares != nil {
		b.Shares, b.Others = b.Shares[:b.Len()], b.Others[:len(b.Targets[0].I32)]
	}
	m.Pipeline = a
	for i, lane := range b.Lanes {
		from, to, all := b.Rows[i], b.Rows[i+1], b.Len()
		m.rows = to - from
		if m.rows == 0 {
			continue
		}
		m.x, m.y, m.weights = rowsOf(b.Inputs[0].F32, from, to, all), rowsOf(b.Targets[0].F32, from, to, all), rowsOf(b.Weights, from, to, all)
		m.classes, m.others, m.shares = rowsOf(b.Targets[0].I32, from, to, all), rowsOf(b.Others, from, to, all), rowsOf(b.Shares, from, to, all)
		for k, step := range a.steps {
			m.stream = philox.New(a.seed, philox.Augment+philox.Purpose(k), b.Epoch+b.EpochOffset, b.Step+b.StepOffset, lane)
			step.apply(m)
		}
	}
}

// rowsOf returns the rows in the range [from, to) of the row-major matrix x. The last argument is the total number of
// rows in x.
func rowsOf[T any](x []T, from, to, all int) []T {
	each := len(x) / all
	return x[from*each : to*each]
}

// canvas is one image of a micro-batch. x has the shape (channels, height, width), and spare is scratch space of the
// same size.
type canvas struct {
	x, spare []float32
	c, h, w  int
	pixelScale
}

// eachImage is an augmenter that calls a function for each image of the micro-batch separately.
type eachImage func(p *canvas, row int, d draws)

func (f eachImage) apply(m *Workspace) {
	size := len(m.x) / m.rows
	p := &m.image
	*p = canvas{spare: m.spare[:size], c: m.dims[0], h: m.dims[1], w: m.dims[2], pixelScale: m.pixel}
	for row := range m.rows {
		p.x = m.x[row*size : (row+1)*size]
		f(p, row, m.draws)
	}
}

// New builds the pipeline for a job's augmentations. channels describes how the pixels of each channel are normalized.
// New returns nil if the job has no augmentations.
func New(nodes []nn.Node, seed uint64, in nn.Input, channels []shard.Column) (*Pipeline, error) {
	steps, err := fitAugment(nodes, in)
	if err != nil || len(steps) == 0 {
		return nil, err
	}
	a := &Pipeline{seed: seed, steps: steps}
	if shape := in.AllFeatures()[0].Shape; len(shape) == 3 {
		a.dims = [3]int(shape)
		a.pixel = pixelScaleOf(channels, a.dims[0])
	}
	return a, nil
}

// NewWorkspace returns the working memory for records of at most size numbers.
func NewWorkspace(size int64) *Workspace { return &Workspace{spare: make([]float32, size)} }

// maxPadding is the largest padding of a random crop, in pixels. It equals the largest supported image size.
const maxPadding = 4096
