package weights

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/domain/finding"
	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/jobinput/startmodel"
	"github.com/lockstep-ml/lockstep/internal/models/delta"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Error describes a problem with the start section of a job, or with a file that the section refers to.
type Error struct {
	Path string // the job field at fault, such as "start.weights"
	Msg  string

	cause error // cause is the underlying error, or nil. Its text is already part of Msg.
}

// Unwrap returns the cause, or nil.
func (e *Error) Unwrap() error { return e.cause }

// Error returns the field's path followed by the message.
func (e *Error) Error() string { return e.Path + ": " + e.Msg }

// FieldPath returns the path of the job field at fault, and the message without that path. It implements
// job.FieldError.
func (e *Error) FieldPath() (path, message string) { return e.Path, e.Msg }

func fieldErrorf(path, format string, args ...any) error {
	return &Error{Path: path, Msg: fmt.Sprintf(format, args...)}
}

func wrapFieldError(path string, err error) error {
	return &Error{Path: path, Msg: err.Error(), cause: err}
}

// fromStart reads the file in start.weights, and returns its tensors that match tensors of the network. The depth d
// determines whether they include their values.
func fromStart(spec *job.Spec, root string, plan *nn.Plan, data *shard.Manifest, d depth) ([]nn.Tensor, *Report, error) {
	s := &spec.Start
	if s.Weights == "" {
		return nil, nil, nil
	}
	if s.SHA256 == "" { // The report needs a checksum, so compute one if the job does not state it.
		d = max(d, withChecksums)
	}
	digest, finish, known := hasherOf(s, root)
	if known != "" && d == withChecksums {
		d = headersOnly
	}
	tensors, metadata, err := read(s, root, digest, finish, d)
	if err != nil {
		return nil, nil, err
	}
	var vocabulary []string
	if s.Vocabulary != "" {
		if vocabulary, err = readVocabulary(s, root, digest); err != nil {
			return nil, nil, err
		}
	}
	sum := cmp.Or(known, s.SHA256)
	if d != headersOnly {
		if sum, err = finish(); err != nil {
			return nil, nil, fieldErrorf("start.weights", "%v", err)
		}
	}
	if s.SHA256 != "" && sum != s.SHA256 {
		return nil, nil, wrapFieldError("start.sha256", finding.OfChecksum(s.Weights+" has", sum, s.SHA256, " and submit the job again"))
	}
	r := &Report{File: s.Weights, SHA256: sum, OldestReader: metadata[startmodel.MetaReader], Started: []string{}, Drawn: []string{}, Unused: []string{}}
	g, err := newGrowth(s, plan, metadata, vocabulary, data)
	if err != nil {
		return nil, nil, err
	}
	if tensors, err = r.mergeAdapters(spec, tensors, metadata, plan); err != nil {
		return nil, nil, err
	}
	wanted, err := wantedTensors(s, tensors, plan)
	if err != nil {
		return nil, nil, err
	}
	used, err := r.match(s, tensors, wanted, g)
	if err != nil {
		return nil, nil, err
	}
	// Without a vocabulary, the rows of a loaded embedding may belong to other tokens than in the new data. Record such
	// embeddings so that the user gets a warning.
	if in := plan.Input().AllFeatures()[0]; g == nil && in.Tokens > 0 && in.Name == record.InputName {
		input, _ := plan.Ends()
		r.Unmapped = slices.DeleteFunc(input, func(name string) bool { return !slices.Contains(r.Started, name) })
	}
	return used, r, nil
}

// hasherOf returns a hasher for the files that a job's start section reads. The caller copies the files to the returned
// writer, and then calls the returned function to get the hex SHA-256. The third result is the checksum if it is
// already available without reading the files, and "" otherwise.
func hasherOf(s *job.Start, root string) (content io.Writer, sum func() (string, error), known string) {
	scope, path := s.Scope, s.Scope.Path(root, s.Weights)
	if d, _ := delta.Peek(scope, path); d != nil || s.Vocabulary != "" || filepath.Ext(path) != ".safetensors" {
		scope = nil // The checksum may cover other files too, so a cached checksum of this one file cannot be used.
	}

	content, sum = scope.Hasher(path)
	return content, sum, scope.KnownHash(path)
}

// Files returns the paths of all files that the start section reads. For an ONNX model, this includes any external
// files that hold its tensors.
func Files(s *job.Start, root string) ([]string, error) {
	if s.Weights == "" {
		return nil, nil
	}
	f, err := open(s, root)
	if err != nil {
		return nil, err
	}
	defer f.Close() // The file is only read, so an error from Close does not matter.
	all := []string{s.Scope.Path(root, s.Weights)}
	if s.Vocabulary != "" {
		all = append(all, s.Scope.Path(root, s.Vocabulary))
	}
	if filepath.Ext(s.Weights) != ".onnx" {
		return all, nil
	}
	_, err = onnx.Read(bufio.NewReader(f), func(name string) (io.ReadCloser, error) {
		all = append(all, filepath.Join(filepath.Dir(all[0]), name))
		return s.Scope.Open(all[len(all)-1])
	})
	if err != nil {
		return nil, fieldErrorf("start.weights", "%s: %v", s.Weights, err)
	}
	return all, nil
}

// open opens the file in start.weights, whose path is relative to root.
func open(s *job.Start, root string) (*os.File, error) {
	if ext := filepath.Ext(s.Weights); ext != ".safetensors" && ext != ".onnx" {
		return nil, fieldErrorf("start.weights", "%s is neither a .safetensors nor an .onnx file", s.Weights)
	}
	f, err := s.Scope.Open(s.Scope.Path(root, s.Weights))
	if err != nil {
		return nil, fieldErrorf("start.weights", "%v", err)
	}
	return f, nil
}

// read returns the tensors and the metadata of the file in start.weights. Unless d is headersOnly, it also copies the
// file's content to the given writer, and then calls the given function to get the resulting checksum.
func read(s *job.Start, root string, digest io.Writer, sum func() (string, error), d depth) (tensors []safetensors.Tensor, metadata map[string]string, err error) {
	file, err := open(s, root)
	if err != nil {
		return nil, nil, err
	}
	f, err := delta.JoinAt(file, s.Scope, s.Scope.Path(root, s.Weights))
	if err != nil {
		return nil, nil, fieldErrorf("start.weights", "%v", err)
	}
	if d != withStreams { // Streamed tensors are read later, so their file must stay open.
		defer f.Close() // The file is only read, so an error from Close does not matter.
	}
	hashed := func(r io.Reader) io.Reader { return io.TeeReader(bufio.NewReaderSize(r, 64<<10), digest) }
	switch {
	case filepath.Ext(s.Weights) == ".onnx":
		tensors, err = ofONNX(s.Scope, s.Scope.Path(root, s.Weights), hashed(f), hashed)
	case d == headersOnly:
		tensors, metadata, err = safetensors.ReadShapes(f, f.Size())
	case d == withStreams:
		tensors, metadata, err = safetensors.ReadStreamed(hashed(f), f)
	case d == withElements:
		tensors, metadata, err = safetensors.ReadBF16(hashed(f), f.Size())
	default:
		tensors, metadata, err = safetensors.ReadOutline(hashed(f))
	}
	if err == nil && d != headersOnly {
		model, changed := sum()
		err = cmp.Or(changed, f.Verify(model))
	}
	if err = cmp.Or(err, startmodel.CheckReader(metadata)); err != nil {
		return nil, nil, fieldErrorf("start.weights", "%s: %v", f.Name(), err)
	}

	// Drop the tensor that lists the outlier channels for int8 quantization, because each job selects its own from its
	// initial weights.
	tensors = slices.DeleteFunc(tensors, func(t safetensors.Tensor) bool { return t.Name == graph.OutlierTensor })
	for i, t := range tensors {
		if d < withElements && t.F32 != nil {
			tensors[i].F32 = []float32{}
		}
	}
	return tensors, metadata, nil
}

// ofONNX reads the tensors of an ONNX model from r, where path is the location of the model's file. The last argument
// wraps the readers of any external data files, so that the checksum covers those files too.
func ofONNX(scope *pathscope.Scope, path string, r io.Reader, hashed func(io.Reader) io.Reader) ([]safetensors.Tensor, error) {
	m, err := onnx.Read(r, func(name string) (io.ReadCloser, error) {
		f, err := scope.Open(filepath.Join(filepath.Dir(path), name))
		if err != nil {
			return nil, err
		}
		return struct {
			io.Reader
			io.Closer
		}{hashed(f), f}, nil
	})
	if err != nil {
		return nil, err
	}
	return m.Tensors(), nil
}

// match pairs the file's tensors with the network's tensors by name, and records the outcome in the report. It returns
// the matched tensors of the file under their names in the network.
func (r *Report) match(s *job.Start, file []safetensors.Tensor, network []nn.Tensor, g *growth) ([]nn.Tensor, error) {
	shapes := map[string][]int{}
	for _, t := range network {
		shapes[t.Name] = t.Shape
	}
	var used []nn.Tensor
	var wrong []string
	sources := map[string]string{}
	for _, t := range file {
		name, ok := s.Name(t.Name)
		want, has := shapes[name]
		if ok && has && g.mayExtend(t.Shape, want) {
			var err error
			if t, err = t.Load(); err != nil {
				return nil, fieldErrorf("start.weights", "%v", err)
			}
		}
		switch {
		// PyTorch's batch norm stores this counter, which lockstep does not need.
		case ok && strings.HasSuffix(t.Name, "num_batches_tracked"):
			continue
		case !ok || !has:
			r.Unused = append(r.Unused, t.Name)
		case !isFloat(&t):
			wrong = append(wrong, fmt.Sprintf("%s is of type %s, but weights must be floating-point numbers", t.Name, t.DType()))
		case sources[name] != "":
			wrong = append(wrong, fmt.Sprintf("%s and %s both match %s", sources[name], t.Name, name))
		case g.vocabularyMismatch(&t, name):
			return nil, fieldErrorf("start.vocabulary", "%s has %d tokens, but %s has shape %s; the vocabulary needs one token per row of that tensor", s.Vocabulary, len(g.oldInputs), t.Name, shape(t.Shape))
		case g.extend(&t, name, want):
			used = append(used, nn.Tensor{Name: name, Shape: t.Shape, F32: t.F32})
		case !slices.Equal(t.Shape, want):
			wrong = append(wrong, fmt.Sprintf("%s has shape %s, but %s of the network has %s", t.Name, shape(t.Shape), name, shape(want)))
		default:
			used = append(used, nn.Tensor{Name: name, Shape: t.Shape, F32: t.F32, BF16: t.BF16, Stream: t.Stream})
		}
		sources[name] = t.Name
	}
	r.NewInputs, r.NewClasses = g.added()
	if g != nil && g.resized {
		r.NewFeatures = g.features
	}
	if len(wrong) > 0 {
		return nil, fieldErrorf("start.weights", "%s does not fit the network: %s; rename these tensors with start.rename, or leave them out with start.skip", s.Weights, abbreviate(wrong))
	}
	for _, t := range used {
		delete(shapes, t.Name)
	}
	for _, t := range network {
		if _, left := shapes[t.Name]; !left {
			r.Started = append(r.Started, t.Name)
		} else {
			r.Drawn = append(r.Drawn, t.Name)
		}
	}
	if len(used) == 0 {
		return nil, fieldErrorf("start.weights", "no tensor name in %s matches a tensor of the network: the file has %s; the network has %s; "+
			"give the layers the same names or use start.rename",
			s.Weights, abbreviate(r.Unused), abbreviate(r.Drawn))
	}
	return used, nil
}

func shape(dims []int) string {
	words := make([]string, len(dims))
	for i, d := range dims {
		words[i] = fmt.Sprint(d)
	}
	return "(" + strings.Join(words, ", ") + ")"
}
