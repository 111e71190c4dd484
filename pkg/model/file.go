package model

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/internal/format/hfconfig"
	"github.com/lockstep-ml/lockstep/internal/jobinput/startmodel"
	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model/internal/huggingface"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// metaJob is the metadata key under which a model file stores a job file that describes the network and how records are
// read. Files from releases before 0.2 lack this key. Files from other programs also lack shard.MetaInput and
// shard.MetaFit.
const metaJob = startmodel.MetaJob

var (
	// ErrNoJob means that a model file does not describe the network that its weights belong to. Supply the job file
	// that the model was trained with.
	ErrNoJob = errors.New("the model file does not contain the job that it was trained with; give the job file")
	// ErrNoCoding means that a model file does not record how its training data were encoded, which is typical of files
	// from other programs. Build the Model with [New] from the training data instead.
	ErrNoCoding = errors.New("the model file does not record how its training data were encoded. " +
		"To add that information, run `lockstep export FILE --job JOB --safetensors NEW` on a machine that has the training data")
)

// File holds the content of a model file.
type File struct {
	Path    string
	SHA256  string // SHA256 is the hex-encoded hash of the model file.
	Weights []nn.Tensor

	metadata map[string]string
	source   io.Closer // source is the open file from which streamed weights are read, or nil if all weights are in memory.
}

// Close closes the underlying file, if [ReadFileFor] left it open to stream weights from it. Those weights cannot be
// read afterwards.
func (f *File) Close() error {
	if f == nil || f.source == nil {
		return nil
	}
	source := f.source
	f.source = nil
	return source.Close()
}

// ReadFile reads a safetensors file that lockstep or another program has written. It converts all weights to float32.
func ReadFile(path string) (*File, error) { return readFile(path, checkpoint.LoadModel) }

// ReadFileBF16 is like [ReadFile], but does not convert bfloat16 weights to float32. A Model then keeps them in half
// the memory, and computes the same results.
func ReadFileBF16(path string) (*File, error) { return readFile(path, checkpoint.LoadModelBF16) }

func readFile(path string, load func(string) ([]checkpoint.Tensor, map[string]string, checkpoint.Entry, error)) (*File, error) {
	tensors, metadata, entry, err := load(path)
	if err != nil {
		return nil, err
	}
	if err := startmodel.CheckReader(metadata); err != nil {
		return nil, fmt.Errorf("model %s: %w", path, err)
	}
	return newFile(path, entry.SHA256, tensors, metadata), nil
}

func newFile(path, sum string, tensors []checkpoint.Tensor, metadata map[string]string) *File {
	f := &File{Path: path, SHA256: sum, metadata: metadata}
	for _, t := range tensors {
		f.Weights = append(f.Weights, nn.Tensor{Name: t.Name, Shape: t.Shape, F32: t.F32, BF16: t.BF16, Stream: t.Stream})
		if source, ok := t.Stream.(io.Closer); ok {
			f.source = source
		}
	}
	return f
}

// Job returns the job that is stored in the file, with overrides applied as in job.Reader.Decode. That job describes
// the network and the format of the data. It omits the location of the data and the length of training. Job returns
// ErrNoJob if the file has no job.
func (f *File) Job(r job.Reader, overrides []string) (*job.Spec, error) {
	text := f.metadata[metaJob]
	if text == "" {
		return nil, fmt.Errorf("%s: %w", f.Path, ErrNoJob)
	}
	spec, err := r.Decode(f.Path, []byte(text), overrides)
	return f.KeepRules(spec), err
}

// KeepRules returns spec with data.rules set to the version of the data-reading rules with which the model was trained,
// unless spec sets that field itself. The result of [File.Job] already has this version.
func (f *File) KeepRules(spec *job.Spec) *job.Spec { return startmodel.KeepRules(spec, f.metadata) }

// Data returns how the training data were encoded, as a manifest in which only Input and Fit are set. It returns
// ErrNoCoding if the file does not record the encoding.
func (f *File) Data() (*shard.Manifest, error) {
	m, err := shard.CodingOf(f.metadata)
	if m == nil && err == nil {
		err = ErrNoCoding
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", f.Path, err)
	}
	return m, nil
}

// CodedAs reports whether the data that m describes are encoded in the same way as the model's training data. It also
// returns true if the file does not record an encoding.
func (f *File) CodedAs(m *shard.Manifest) bool {
	then, err := f.Data()
	if err != nil {
		return errors.Is(err, ErrNoCoding)
	}
	input, err := json.Marshal(m.Input)
	return err == nil && f.metadata[shard.MetaInput] == string(input) && then.Fit.Same(m.Fit)
}

// MetaPadded is a metadata key that is set for an imported network which ignores the padding of texts.
const MetaPadded = "lockstep.padded"

// Padded reports whether the network was trained to ignore the padding tokens of texts. If the file records how its
// training data were encoded, the result is shard.Fit.Padded.
func (f *File) Padded() bool {
	if m, err := f.Data(); err == nil {
		return m.Fit.Padded
	}
	return f.metadata[MetaPadded] != ""
}

// Metadata returns the metadata for a model file, which make the model usable without the job file and the training
// data. They depend only on what the weights also depend on, so identical training runs produce identical files.
func Metadata(spec *job.Spec, data *shard.Manifest) (map[string]string, error) {
	return metadataOf(spec, data, &Provenance{})
}

// oldestReader returns the oldest release that reads the model correctly, such as "0.8", for the metadata key
// startmodel.MetaReader. It returns "" if no release would silently misread the model, because each one either reads it
// correctly or rejects it.
func oldestReader(spec *job.Spec, fit *shard.Fit, p *Provenance) string {
	// A model file that records the oldest release that can read it also sets data.rules explicitly. Releases that
	// predate that version of the rules reject the file. The recorded release therefore cannot be older than the one
	// that introduced the version.
	ofRules := map[int]string{4: "0.6", 5: "0.7"}[spec.Data.Rules()]
	level, learned := featureLevel(spec, p), p.HeldOut
	switch {
	// An older release might predict correctly, but would silently ignore the record of how the model was trained.
	case level > edition.OutlierChannels.Since():
		return buildinfo.ReleaseOfLevel(level)
	// Release 0.7 would only report an unknown field or tensor.
	case spec.Net.OutlierChannels || edition.OutlierChannels.In(spec.Edition):
		return "0.8"
	// Release 0.6 would quantize the constants that are marked as exact.
	case (spec.Net.Int8 || spec.Net.Mixed) && bytes.Contains(spec.Canonical(), []byte("constant:exact:")):
		return "0.7"
	// Release 0.6 would count a <pad> token within a text when it assigns positions.
	case slices.ContainsFunc(spec.Pretrained, func(p job.Pretrained) bool { return p.Config[hfconfig.SkipsPadding] == true }):
		return "0.7"
	case fit.Formatted, // Release 0.5 would apply the chat template again to a formatted prompt.
		slices.ContainsFunc(fit.Columns, func(c shard.Column) bool { return c.Type == "vector" }),
		// Release 0.5 would reject this anomaly detector, whose summary of the training rows has a newer format.
		learned != nil && learned.Anomalies != nil && learned.Anomalies.Sample.SumsErrors(),
		// Release 0.5 would read equal parts of a year, such as 13 periods, as weeks or months.
		fit.Time != nil && cell.EqualParts(fit.Time.Part) > 0:
		return cmp.Or(ofRules, "0.6")
	// Release 0.4 would compute anomaly scores without the stored summary of the training rows.
	case learned != nil && learned.Anomalies != nil && learned.Anomalies.Sample != nil,
		fit.Time != nil && fit.Time.Part != "": // Release 0.4 would read quarters and weeks as months.
		return cmp.Or(ofRules, "0.5")
	}
	return ""
}

// featureLevel returns the feature level of the job that trained a model. When a loaded model is written again, spec
// lacks the data splits, so the complete job in the provenance counts too.
func featureLevel(spec *job.Spec, p *Provenance) int {
	training, err := job.Reader{Kinds: spec.Net.Custom}.Decode("model", []byte(p.Job), nil)
	if err != nil { // The model does not record its training.
		return spec.FeatureLevel()
	}
	return max(spec.FeatureLevel(), training.FeatureLevel())
}

// metadataOf returns the metadata for a model file, except for the entry that records how the model was trained (the
// provenance). The provenance is still a parameter, because it affects the oldest release that can read the file and
// the stored value of data.rules.
func metadataOf(spec *job.Spec, data *shard.Manifest, p *Provenance) (map[string]string, error) {
	input, err := json.Marshal(data.Input)
	if err != nil {
		return nil, fmt.Errorf("model metadata: %w", err)
	}
	fit, err := json.Marshal(data.Fit)
	if err != nil {
		return nil, fmt.Errorf("model metadata: %w", err)
	}
	reader, edition := oldestReader(spec, &data.Fit, p), p.Edition
	if reader != "" {
		// Release 0.4 does not check which release a file requires, so it must be stopped in another way. Passing 0 as
		// the edition (the numerics version) makes the stored job set data.rules explicitly, which release 0.4 rejects.
		edition = 0
	}
	text, err := describe(spec, edition)
	if err != nil {
		return nil, fmt.Errorf("model metadata: %w", err)
	}
	metadata := map[string]string{metaJob: string(text), shard.MetaInput: string(input), shard.MetaFit: string(fit)}
	if reader != "" {
		metadata[startmodel.MetaReader] = reader
	}
	return metadata, data.Fit.StoreTokenizers(metadata)
}

// storedFields lists the job fields that are stored in a model file. They determine what the network computes and how
// it is evaluated.
var storedFields = []string{"edition", "seed", "data", "model", "recipe", "loss", "metrics", "outputs", "global_batch", "lanes", "precision", "tune_thresholds"}

// withoutSettings returns job overrides that remove the optimizer settings and schedules from the parameter groups.
func withoutSettings(groups []nn.Group) (set []string) {
	for _, g := range groups {
		for name := range g.Optimizer {
			set = append(set, g.Path+"."+name+"=null")
		}
		if g.Schedule.Kind != "" {
			set = append(set, g.Path+".schedule=null")
		}
	}
	return set
}

// describe returns the job file to store in a model file. It keeps the fields of spec that storedFields lists, and
// gives the other required fields placeholder values.
func describe(spec *job.Spec, edition int) ([]byte, error) {
	set := []string{"name=model", "epochs=1", "optimizer=sgd"}
	for _, f := range job.Schema() {
		// Keep the parameter groups, because they determine which weights are frozen and therefore quantized.
		if f.Name == "groups" && (spec.Net.Int8 || spec.Net.Mixed) {
			set = append(set, withoutSettings(spec.Net.Groups)...)
			continue
		}
		if !slices.Contains(storedFields, f.Name) && !slices.Contains([]string{"name", "epochs", "optimizer"}, f.Name) {
			set = append(set, f.Name+"=null")
		}
	}
	for field, name := range spec.Models() {
		if !hub.IsRef(name) {
			set = append(set, field+"="+huggingface.UnnamedBase)
		}
	}
	reader := job.Reader{Kinds: spec.Net.Custom}
	out, err := reader.Decode("model", spec.Canonical(), append(set, withoutFiles(spec.Data.Format)...))
	if err == nil {
		out, err = out.With(job.Setting{Path: "data.rules", Value: startmodel.StateRules(spec, edition)}, statedEdition(spec))
	}
	if err != nil {
		return nil, err
	}
	return out.Canonical(), nil
}

// withoutFiles returns job overrides that remove the file names from the data section. The training file is required,
// so it gets a placeholder.
func withoutFiles(format string) []string {
	var set []string
	for _, e := range dataset.Catalogue() {
		if e.Class != "format" || e.Name != format {
			continue
		}
		for _, f := range e.Fields {
			named := func(part string) bool {
				return slices.ContainsFunc(f.Fields, func(p nn.Field) bool { return p.Name == part })
			}
			switch {
			case f.Name == "name", f.Name == "appended_at", f.Name == "row_id", f.Name == "rounded_copies", f.Name == "checksums":
				set = append(set, "data."+f.Name+"=null")
			// These fields are options and not files, so keep them.
			case len(f.Fields) == 0, f.Name == "image", f.Name == "template_arguments":
			case f.Name != "train":
				set = append(set, "data."+f.Name+"=null")
			case named("path"):
				set = append(set, "data.train=records")
			default:
				set = append(set, "data.train={images: records}")
			}
		}
	}
	return set
}
