package resolve

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/storage/digest"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/internal/task/finetune"
	"github.com/lockstep-ml/lockstep/internal/task/tasks"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Downloads holds the callbacks that report on downloads from the Hugging Face Hub. It mirrors prepare.Downloads.
type Downloads struct {
	Progress func(file string, done, total int64)
	Notice   func(string)
	Open     func(context.Context, hub.Ref) (hub.Ref, fs.FS, error)
}

// pin downloads the job's pretrained models. For each, it writes the commit, checksum, configuration, output,
// fine-tuning mode and preprocessing into the job.
func (r *resolver) pin(ctx context.Context) (spec *job.Spec, err error) {
	spec = r.spec
	switch {
	case len(spec.Pretrained) == 0 || spec.Start.Standalone && spec.Pinned():
		return spec, nil
	case spec.Start.Standalone:
		return nil, spec.Explain(nn.Error{Path: "start.standalone", Msg: "is filled in by lockstep and cannot be set by hand; remove it, " +
			"or continue from the model with " + remedy.Set("model", spec.Start.Weights)})
	}

	p := newPinner(spec, r.root, r.downloads)
	p.Old = r.start
	if !p.trainsLanguageModel(ctx) {
		if spec, err = r.claim(ctx); err != nil {
			return nil, err
		}
		p.Spec = spec
	}
	return p.pinAll(ctx)
}

func (p *pinner) pinAll(ctx context.Context) (*job.Spec, error) {
	spec := p.Spec
	for _, entry := range spec.Pretrained {
		if err := p.pin(ctx, entry); err != nil {
			if !errors.As(err, new(nn.Error)) {
				err = fieldError{entry.Path, err}
			}
			return nil, errors.Join(ctx.Err(), spec.Explain(err))
		}
	}
	return p.Apply()
}

// ModelKind returns the kind of a job's first pretrained model. It downloads only the configuration.
func ModelKind(ctx context.Context, spec *job.Spec, root string, downloads Downloads) (pretrained.Kind, error) {
	if len(spec.Pretrained) == 0 {
		return 0, errors.New("the job has no pretrained model")
	}
	s, err := newPinner(spec, root, downloads).open(ctx, spec.Pretrained[0].Model, spec.Pretrained[0].Base)
	if err != nil {
		return 0, err
	}
	return pretrained.KindOf(s.Config)
}

// fieldError is an error about a field of the job.
type fieldError struct {
	path string
	error
}

// FieldPath implements job.FieldError.
func (e fieldError) FieldPath() (path, message string) { return e.path, e.Error() }

// pinner pins the pretrained models of one job: it downloads them, and writes their exact version and options into the
// job.
type pinner struct {
	finetune.Pinner
	downloads Downloads
	opened    map[string]*source   // the models opened so far, keyed by the names of the model and its base model
	chosen    []pretrained.Options // the options of the job's pretrained models that have been handled so far
}

func newPinner(spec *job.Spec, root string, downloads Downloads) *pinner {
	return &pinner{Pinner: finetune.Pinner{Draft: draft.Draft{Spec: spec}, Root: root}, downloads: downloads, opened: map[string]*source{}}
}

// source is an open pretrained model.
type source struct {
	*pretrained.Folder
	files  fs.FS   // all files of the model; opening a file downloads it if needed
	own    fs.FS   // the model's own files, without those of its base model
	base   *source // base model of a PEFT adapter; nil for other models
	name   string  // name of the model, including the commit if it is from the Hub
	sha256 string  // checksum of the weights; empty until hashWeights has run
}

func (p *pinner) pin(ctx context.Context, given job.Pretrained) error {
	s, err := p.open(ctx, given.Model, given.Base)
	if err != nil {
		return err
	}
	p.Replace(given.Path+".model", s.name)
	p.Attribute(given.Path+".model", defaults.User, "pinned to its commit")
	if s.base != nil {
		p.Replace(given.Path+".base", s.base.name)
	}
	// If the job already records this model's exact version and network, only its files need to be present.
	if given.Network != nil {
		p.chosen = append(p.chosen, given.Options)
		_, err := s.fetch(given.Network.Kind)
		return err
	}
	if err := s.Check(); err != nil {
		return fmt.Errorf("%s: %w", given.Model, err)
	}
	words := s.withTokenizer()
	e := &finetune.Entry{Pretrained: given, Folder: s.Folder, Tokenizer: words.name, TokenizerFiles: words.own}
	if err := p.chooseOptions(ctx, e); err != nil {
		return err
	}
	// Build the network first, so that an unsupported model is rejected before its weights are downloaded.
	if e.Network, err = pretrained.Build(s.Folder.Config, e.Options); err != nil {
		return fmt.Errorf("%s: %w", given.Model, err)
	}
	if err := tasks.Of(p.Spec).Finetune(e.Network.Kind).Data(&p.Pinner, e); err != nil {
		return err
	}
	if err := p.FitTargetToHead(e); err != nil {
		return err
	}
	if err = s.hashWeights(digest.With(ctx, p.Data.Decoding.Cache)); err == nil {
		err = s.UntieHead(e.Network)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", given.Model, err)
	}
	config, err := json.Marshal(withoutUnusedLabels(s.Folder.Config, e.Output))
	p.Set(e.Path+".sha256", s.sha256)
	p.Replace(e.Path+".config", string(config))
	return err
}

// chooseOptions fills in the options of one pretrained model that the job does not specify.
func (p *pinner) chooseOptions(ctx context.Context, e *finetune.Entry) error {
	kind, err := pretrained.KindOf(e.Folder.Config)
	if err != nil {
		return err
	}
	switch {
	case e.Mode != "":
	case e.Tie != "":
		first := p.chosen[slices.IndexFunc(p.chosen, func(o pretrained.Options) bool { return o.Name == e.Tie })]
		e.Mode, e.Rank, e.Alpha, e.Targets, e.LoRADropout = first.Mode, first.Rank, first.Alpha, first.Targets, first.LoRADropout
	case asksForLoRA(p.Spec, e.Path):
		e.Mode = pretrained.LoRA
	}

	reason := "usual for this kind of model"
	if _, ok := e.Folder.AdapterOptions(); ok {
		reason = "follows from the adapter that the job continues"
	}
	for _, option := range append(loraFields(), "mode") {
		p.Because(e.Path+"."+option, "%s", reason)
	}
	p.Because(e.Path+".output", "suits the task, and the layers that follow")

	p.continueAdapter(e)
	tasks.Of(p.Spec).Finetune(kind).Options(ctx, &p.Pinner, e)
	p.inheritOptions(e)
	p.chosen = append(p.chosen, e.Options)
	p.Set(e.Path+".output", string(e.Output))
	p.Set(e.Path+".mode", string(e.Mode))
	if e.Mode == pretrained.LoRA {
		p.setLoRA(e)
	}
	if e.Options.Pooling != "" {
		p.Set(e.Path+".pooling", e.Options.Pooling)
	}
	if e.Output == pretrained.Embedding {
		p.Set(e.Path+".normalize", e.Folder.Normalize)
	}
	return nil
}

// open reads the configuration of a pretrained model, and caches the result. If the model is an adapter, the last
// argument may name a base model to use instead of the one in the adapter's configuration.
func (p *pinner) open(ctx context.Context, model, base string) (s *source, err error) {
	key := model + "\x00" + base
	s = p.opened[key]
	if s != nil {
		return s, nil
	}
	if s, err = p.locate(ctx, model); err != nil {
		return nil, err
	}
	if err = p.openBase(ctx, s, base); err == nil {
		s.Folder, err = pretrained.Open(s.files)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", model, err)
	}
	p.opened[key] = s
	return s, nil
}

// locate finds the files of a model.
func (p *pinner) locate(ctx context.Context, model string) (*source, error) {
	s := &source{name: model, files: hub.Locate(p.Start.Scope, p.Root, model)}
	if hub.IsRef(model) {
		if err := p.findOnHub(ctx, s); err != nil {
			return nil, err
		}
	} else if info, err := p.Start.Scope.Stat(p.Start.Scope.Path(p.Root, model)); errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("there is no folder %s; a model on the Hugging Face Hub is written hf://owner/name", p.Start.Scope.Path(p.Root, model))
	} else if err == nil && !info.IsDir() && strings.HasSuffix(model, ".gguf") {
		return nil, fmt.Errorf("%s is a GGUF file, which lockstep does not read; name the model that it was made from, as hf://owner/name or a folder", model)
	}
	s.own = s.files
	return s, nil
}

// findOnHub resolves the source's name to a fixed commit on the Hugging Face Hub, and points the source at that
// commit's files.
func (p *pinner) findOnHub(ctx context.Context, s *source) error {
	ref, err := hub.ParseRef(s.name)
	switch {
	case err != nil:
		return err
	case p.Start.Scope != nil:
		return p.findOnCluster(ctx, s, ref)
	}
	config := hub.ConfigFromEnv(os.Getenv)
	config.Notice = p.downloads.Notice
	if p.downloads.Progress != nil {
		config.Progress = func(at hub.Progress) { p.downloads.Progress(at.Repo+"/"+at.File, at.Done, at.Total) }
	}
	client, err := hub.New(config)
	if err != nil {
		return err
	}
	snapshot, err := client.Resolve(ctx, ref)
	if err == nil {
		s.name, s.files = snapshot.Ref().String(), snapshot.FS(digest.With(ctx, p.Data.Decoding.Cache))
	}
	return err
}

// findOnCluster is like findOnHub, but for a job on a coordinator, which must not use this machine's login.
func (p *pinner) findOnCluster(ctx context.Context, s *source, ref hub.Ref) error {
	scope := p.Start.Scope
	pinned, err := hub.Uploaded(scope, ref)
	switch {
	case err == nil:
		s.files = hub.Locate(scope, p.Root, pinned.String())
	case p.downloads.Open != nil && errors.Is(err, hub.ErrNotUploaded):
		pinned, s.files, err = p.downloads.Open(ctx, ref)
	case !scope.Sent() && ref.Pinned() && p.isFolder(hub.Locate(scope, p.Root, s.name).Dir):
		// The job reads files in place, and may read the cache too, as in the temporary cluster of `lockstep train`.
		return nil
	}
	s.name = pinned.String()
	return err
}

// fetch downloads the model files that training reads, unless they are already on this machine.
// It returns their names.
func (s *source) fetch(kind pretrained.Kind) ([]string, error) {
	return modelFiles(s.files, s.withTokenizer().own, kind != pretrained.ImageModel)
}

// hashWeights sets s.sha256 to the checksum of the weight files. It is the same digest that Folder.Weights returns.
func (s *source) hashWeights(ctx context.Context) error {
	names, err := s.WeightFiles()
	if err != nil || s.sha256 != "" {
		return err
	}
	// The checksum may already be known, for example if the files were uploaded to a cluster.
	if folder, ok := s.files.(hub.Folder); ok {
		s.sha256 = folder.KnownHash(names...)
		if s.sha256 != "" {
			return nil
		}
	}

	files := make([]*os.File, len(names))
	for i, name := range names {
		f, err := s.files.Open(name)
		if err != nil {
			return err
		}
		defer f.Close()         // The file is only read, so the error does not matter.
		files[i] = f.(*os.File) // All file systems of package hub return an *os.File.
	}

	d, err := digest.Of(ctx, files...)
	if err != nil {
		return fmt.Errorf("the model's weights cannot be read: %w", err)
	}
	s.sha256 = d.SHA256
	return nil
}

// withoutUnusedLabels returns a model configuration without the label lists that the network does not use. The
// configuration is stored in the job, and those lists can take up half of a job's maximum size.
func withoutUnusedLabels(c pretrained.Config, output pretrained.Output) pretrained.Config {
	c = maps.Clone(c)
	delete(c, "label_descriptions")
	delete(c, "label2id")
	if output != pretrained.Labels {
		delete(c, "id2label")
		delete(c, "label_names")
	}
	return c
}

// trainsLanguageModel reports whether the job trains a decoder to predict text. If so, other columns in the data do not
// affect which task the job has.
func (p *pinner) trainsLanguageModel(ctx context.Context) bool {
	if !finetune.PredictsTokens(p.Spec) {
		return false
	}
	s, err := p.open(ctx, p.Pretrained[0].Model, p.Pretrained[0].Base)
	// Ignore the error here. It is reported when the model is opened again to write its settings into the job.
	if err != nil {
		return true
	}
	kind, _ := pretrained.KindOf(s.Config)
	return kind != pretrained.TextEncoder
}
