package pretrained

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/hfconfig"
)

// Folder describes the files of a model.
type Folder struct {
	// Config is that of the text model, if the model is multimodal. LeftOut then names its other parts: vision and audio.
	Config  Config
	LeftOut []string
	// Pooling, Normalize and MaxLength are those of a sentence-transformers model; zero for others.
	Pooling   string
	Normalize bool
	MaxLength int
	// Prompts are those of a sentence-transformers model by name, with "default" for that of default_prompt_name;
	// nil if all are empty. SkipPrompt means that its pooling leaves them out.
	Prompts    map[string]string
	SkipPrompt bool
	// PooledHead means that the model's classifier is a Dense module behind the pooling, in DenseWeights.
	PooledHead bool

	files    fs.FS
	read     []string          // the JSON files that were read
	settings map[string]values // those that hold settings, by name
	adapter  *adapter          // nil for a whole model
}

// Files of a model besides those of transformers.
const (
	// DenseWeights holds the linear head of a sentence-transformers model.
	DenseWeights = "2_Dense/model.safetensors"
	// DenseLabels holds id2label and problem_type of that head. In config.json they would make the
	// backbone look like a classifier of transformers.
	DenseLabels = "2_Dense/labels.json"
	// SentenceConfig holds the prompts, the similarity and truncate_dim of a sentence-transformers model.
	// Folder.Config has those that differ from the defaults under this key, with include_prompt and do_lower_case of the modules.
	SentenceConfig = "config_sentence_transformers.json"
	// AdapterConfig describes a PEFT adapter.
	AdapterConfig = "adapter_config.json"
)

// ErrNoSafetensors means that a model has no weights, neither as safetensors nor as pytorch_model.bin. Convert them.
var ErrNoSafetensors = errors.New("the model has neither model.safetensors nor pytorch_model.bin; " +
	"choose a revision with one of them, or convert its weights with save_pretrained of transformers")

// Open reads the configuration of a model, and of a PEFT adapter beside it. It reads no weights.
func Open(files fs.FS) (*Folder, error) {
	f := &Folder{files: files, settings: map[string]values{}}
	if found, err := f.readJSON("config.json", &f.Config); err != nil {
		return nil, err
	} else if !found {
		if _, err := fs.Stat(files, AdapterConfig); err == nil {
			return nil, errors.New("the folder holds a PEFT adapter, but not its base model; name that in model.base")
		}
		return nil, errors.New("config.json is missing; name the folder of a model that transformers or timm saved")
	}
	f.Config, f.LeftOut = textModel(f.Config)
	family, err := findFamily(f.Config)
	if err == nil && family.skipsPadding {
		f.Config[hfconfig.SkipsPadding] = true
	}
	if err == nil && family.kind == ImageModel && !family.timm {
		_, err = f.readJSON(processorConfig, new(Config)) // for ConfigFiles
	}
	if err == nil {
		err = f.readAdapter()
	}
	if err != nil {
		return nil, err
	}
	return f, f.readModules()
}

// maxJSONBytes bounds the configuration files.
const maxJSONBytes = 64 << 20

// readJSON decodes a file, unless it does not exist.
func (f *Folder) readJSON(name string, to any) (found bool, err error) {
	file, err := f.files.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	defer file.Close() // read only: nothing can be lost
	if err := json.NewDecoder(io.LimitReader(file, maxJSONBytes)).Decode(to); err != nil {
		return false, fmt.Errorf("%s cannot be read: %w", name, err)
	}
	if !slices.Contains(f.read, name) {
		f.read = append(f.read, name)
	}
	return true, nil
}

// WeightFiles returns the names of the files of weights, which may be shards. With an adapter, its two files follow.
func (f *Folder) WeightFiles() ([]string, error) {
	names, err := f.baseFiles()
	if err == nil && f.adapter != nil {
		names = append(names, AdapterConfig, adapterWeights)
	}
	return names, err
}

func (f *Folder) baseFiles() ([]string, error) {
	names, err := f.backboneFiles()
	if err == nil && f.PooledHead {
		names = append(names, DenseWeights)
	}
	return append(names, f.denseFiles()...), err
}

// ConfigFiles returns the names of the files besides weights that were read so far.
func (f *Folder) ConfigFiles() []string { return slices.Clone(f.read) }

// backboneFiles prefers safetensors, as transformers does.
func (f *Folder) backboneFiles() ([]string, error) {
	names, err := f.fileOrShards("model.safetensors")
	if errors.Is(err, ErrNoSafetensors) {
		return f.fileOrShards("pytorch_model.bin")
	}
	return names, err
}

func (f *Folder) fileOrShards(single string) ([]string, error) {
	_, err := fs.Stat(f.files, single)
	if !errors.Is(err, fs.ErrNotExist) {
		return []string{single}, err
	}
	var index struct {
		Shards map[string]string `json:"weight_map"`
	}
	if _, err := f.readJSON(single+".index.json", &index); err != nil {
		return nil, err
	}
	shards := slices.Compact(slices.Sorted(maps.Values(index.Shards)))
	if i := slices.IndexFunc(shards, func(name string) bool { return !fs.ValidPath(name) || path.Ext(name) != path.Ext(single) }); i >= 0 {
		return nil, fmt.Errorf("%s.index.json names %q, which is not a %s file of the model", single, shards[i], path.Ext(single)[1:])
	}
	if len(shards) == 0 {
		return nil, ErrNoSafetensors
	}
	return shards, nil
}
