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
	"strings"
)

// Folder describes the files of a model.
type Folder struct {
	Config Config
	// Pooling, Normalize and MaxLength are those of a sentence-transformers model; zero for others.
	Pooling   string
	Normalize bool
	MaxLength int
	// PooledHead means that the model's classifier is a Dense module behind the pooling, in DenseWeights.
	PooledHead bool

	files fs.FS
	read  []string // the JSON files that were read
}

// Files of a model besides those of transformers.
const (
	// DenseWeights holds the linear head of a sentence-transformers model.
	DenseWeights = "2_Dense/model.safetensors"
	// AdapterConfig describes a PEFT adapter.
	AdapterConfig = "adapter_config.json"
)

// ErrNoSafetensors means that a model has no weights in the safetensors format. Convert them.
var ErrNoSafetensors = errors.New("the model has no model.safetensors. Pickle files such as pytorch_model.bin can run code, and are refused; " +
	"choose a revision with safetensors, or convert them with save_pretrained of transformers")

// Open reads the configuration of a model. It reads no weights.
func Open(files fs.FS) (*Folder, error) {
	f := &Folder{files: files}
	if found, err := f.readJSON("config.json", &f.Config); err != nil {
		return nil, err
	} else if !found {
		if _, err := fs.Stat(files, AdapterConfig); err == nil {
			return nil, errors.New("the folder holds a PEFT adapter, not a whole model; merge it into its base model, as `lockstep export --hf` does without --adapter")
		}
		return nil, errors.New("config.json is missing; name the folder of a model that transformers or timm saved")
	}
	if _, err := findFamily(f.Config); err != nil {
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

// readModules reads what sentence-transformers does behind the backbone.
func (f *Folder) readModules() error {
	var modules []struct{ Path, Type string }
	if found, err := f.readJSON("modules.json", &modules); !found {
		return err
	}
	for _, m := range modules {
		switch kind := m.Type[strings.LastIndexByte(m.Type, '.')+1:]; {
		case kind == "Transformer" && m.Path == "":
		case kind == "Normalize":
			f.Normalize = true
		case kind == "Dense" && m.Path == path.Dir(DenseWeights) && len(modules) == 3 && f.isLinearHead(m.Path):
			f.PooledHead = true
		case kind == "Pooling":
			if err := f.readPooling(path.Join(m.Path, "config.json")); err != nil {
				return err
			}
		default:
			return fmt.Errorf("modules.json: the module %s in %q is not implemented; lockstep supports Transformer, Pooling and Normalize", m.Type, m.Path)
		}
	}
	var settings Config
	var errs []error
	_, err := f.readJSON("sentence_bert_config.json", &settings)
	v := values{"sentence_bert_config.json", settings, &errs}
	v.only("do_lower_case", false)
	if settings["max_seq_length"] != nil {
		f.MaxLength = v.size("max_seq_length")
	}
	return errors.Join(append(errs, err)...)
}

// isLinearHead reports whether a Dense module computes a number for each label of the configuration.
func (f *Folder) isLinearHead(dir string) bool {
	var dense Config
	_, err := f.readJSON(path.Join(dir, "config.json"), &dense)
	return err == nil && dense["out_features"] == float64(len(f.Config.Labels())) && dense["bias"] == true &&
		dense["activation_function"] == "torch.nn.modules.linear.Identity" && dense["use_residual"] != true
}

func (f *Folder) readPooling(name string) error {
	var settings map[string]any
	if _, err := f.readJSON(name, &settings); err != nil {
		return err
	}
	var modes []string
	for key, value := range settings {
		if mode, ok := strings.CutPrefix(key, "pooling_mode_"); ok && value == true {
			modes = append(modes, strings.TrimSuffix(strings.TrimSuffix(mode, "_tokens"), "_token"))
		}
	}
	if mode, ok := settings["pooling_mode"].(string); ok {
		modes = []string{mode}
	}
	slices.Sort(modes)
	f.Pooling = map[string]string{"mean": "mean", "max": "max", "cls": "first", "lasttoken": "last"}[strings.Join(modes, " ")]
	if f.Pooling == "" {
		return fmt.Errorf("%s: the pooling %v is not implemented; lockstep supports one of mean, max, cls and lasttoken", name, modes)
	}
	return nil
}

// WeightFiles returns the names of the safetensors files, which may be shards.
func (f *Folder) WeightFiles() ([]string, error) {
	names, err := f.backboneFiles()
	if err == nil && f.PooledHead {
		names = append(names, DenseWeights)
	}
	return names, err
}

// ConfigFiles returns the names of the files besides weights that were read so far.
func (f *Folder) ConfigFiles() []string { return slices.Clone(f.read) }

func (f *Folder) backboneFiles() ([]string, error) {
	const single = "model.safetensors"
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
	if i := slices.IndexFunc(shards, func(name string) bool { return !fs.ValidPath(name) || path.Ext(name) != ".safetensors" }); i >= 0 {
		return nil, fmt.Errorf("%s.index.json names %q, which is not a safetensors file of the model", single, shards[i])
	}
	if len(shards) == 0 {
		return nil, ErrNoSafetensors
	}
	return shards, nil
}
