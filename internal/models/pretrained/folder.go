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
	// Config is the model's configuration. For a multimodal model it is the text model's configuration, and LeftOut
	// lists the parts that lockstep does not use ("vision" and "audio").
	Config  Config
	LeftOut []string
	// Pooling, Normalize and MaxLength are the settings of a sentence-transformers model. They are zero for other
	// models.
	Pooling   string
	Normalize bool
	MaxLength int
	// Prompts holds the prompts of a sentence-transformers model, keyed by name. The key "default" holds the prompt
	// that default_prompt_name selects. Prompts is nil if all prompts are empty. SkipPrompt is true if pooling excludes
	// the prompt's tokens.
	Prompts    map[string]string
	SkipPrompt bool
	// PooledHead is true if the model's classifier is a sentence-transformers Dense module after the pooling. Its
	// weights are in the file DenseWeights.
	PooledHead bool

	files    fs.FS
	read     []string          // the JSON files that were read
	settings map[string]values // a reader for each file of settings, keyed by file name
	adapter  *adapter          // nil unless the folder has a PEFT adapter
}

// These are the files that a model may have in addition to the ones that transformers saves.
const (
	// BackboneDir is the subfolder with the weights of the backbone or adapter, in an export whose head is a module of
	// sentence-transformers.
	BackboneDir = "0_Transformer"
	// DenseWeights holds the linear head of a sentence-transformers model.
	DenseWeights = "2_Dense/model.safetensors"
	// DenseLabels holds id2label and problem_type for the head in DenseWeights. They are not kept in config.json, where
	// they would make the backbone look like a transformers classifier.
	DenseLabels = "2_Dense/labels.json"
	// SentenceConfig is the file that holds the prompts, the similarity function and truncate_dim of a
	// sentence-transformers model.
	//
	// The file name is also used as a key in Folder.Config. Its value there is an object with the file's non-default
	// settings, plus include_prompt and do_lower_case from the model's modules.
	SentenceConfig = "config_sentence_transformers.json"
	// AdapterConfig describes a PEFT adapter.
	AdapterConfig = "adapter_config.json"
)

// ErrNoSafetensors is returned if a model has neither safetensors weights nor a pytorch_model.bin. The user must
// convert the weights to one of these formats.
var ErrNoSafetensors = errors.New("the model has neither model.safetensors nor pytorch_model.bin; " +
	"choose a revision with one of them, or convert its weights with save_pretrained of transformers")

// Open reads the configuration of a model from the given file system, and also the configuration of its PEFT adapter if
// there is one. It does not read the weights.
func Open(files fs.FS) (*Folder, error) {
	f := &Folder{files: files, settings: map[string]values{}}
	if found, err := f.readJSON("config.json", &f.Config); err != nil {
		return nil, err
	} else if !found {
		if _, err := fs.Stat(files, AdapterConfig); err == nil {
			return nil, errors.New("the folder holds a PEFT adapter, but not its base model; name the base model in model.base")
		}
		return nil, errors.New("config.json is missing; name the folder of a model that transformers or timm saved")
	}
	f.Config, f.LeftOut = textModel(f.Config)
	family, err := findFamily(f.Config)
	if err == nil && family.skipsPadding {
		f.Config[hfconfig.SkipsPadding] = true
	}
	if err == nil && family.kind == ImageModel && !family.timm {
		_, err = f.readJSON(processorConfig, new(Config)) // Read the file only so that ConfigFiles lists it.
	}
	if err == nil {
		err = f.readAdapter()
	}
	if err != nil {
		return nil, err
	}
	return f, f.readModules()
}

// maxJSONBytes is the maximum size of a configuration file.
const maxJSONBytes = 64 << 20

// readJSON decodes the named JSON file into its second argument, which must be a pointer. If the file does not exist,
// it returns false and no error.
func (f *Folder) readJSON(name string, to any) (found bool, err error) {
	file, err := f.files.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	defer file.Close() // The file is only read, so an error from Close does not matter.
	if err := json.NewDecoder(io.LimitReader(file, maxJSONBytes)).Decode(to); err != nil {
		return false, fmt.Errorf("%s cannot be read: %w", name, err)
	}
	if !slices.Contains(f.read, name) {
		f.read = append(f.read, name)
	}
	return true, nil
}

// WeightFiles returns the names of the model's weight files. There are several if the weights are sharded. If the
// folder has a PEFT adapter, the list ends with the adapter's configuration and weights.
func (f *Folder) WeightFiles() ([]string, error) {
	names, err := f.baseFiles()
	if err == nil && f.adapter != nil {
		names = append(names, AdapterConfig, f.adapter.file)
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

// ConfigFiles returns the names of the configuration files that have been read from the folder so far.
func (f *Folder) ConfigFiles() []string { return slices.Clone(f.read) }

// backboneFiles returns the names of the main weight files. Like transformers, it prefers safetensors to
// pytorch_model.bin.
func (f *Folder) backboneFiles() ([]string, error) {
	names, err := f.fileOrShards("model.safetensors")
	if errors.Is(err, ErrNoSafetensors) {
		names, err = f.fileOrShards("pytorch_model.bin")
	}
	if errors.Is(err, ErrNoSafetensors) && f.PooledHead {
		return f.fileOrShards(BackboneDir + "/model.safetensors")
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
