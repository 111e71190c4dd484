package tokenizer

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"slices"
	"strings"
)

// File is the name of the file that describes a complete tokenizer.
const File = "tokenizer.json"

const (
	configFile     = "tokenizer_config.json"
	specialFile    = "special_tokens_map.json"
	templateFile   = "chat_template.jinja"
	generationFile = "generation_config.json"
)

// OptionalFiles returns the names of the files that [Load] reads in addition to tokenizer.json, if they exist.
func OptionalFiles() []string { return []string{configFile, specialFile, templateFile, generationFile} }

// config holds the settings from a tokenizer's optional files, such as tokenizer_config.json.
type config struct {
	// names maps the role of each special token to its text, for example "eos_token" to "</s>". The text is "" if the
	// file has null.
	names      map[string]string
	maxLength  int
	template   string
	templateIn string // the name of the file that the chat template came from
	files      map[string]string
	ends       []int32 // the ids listed in eos_token_id
}

// Load reads the tokenizer from a model folder, such as os.DirFS(dir). It reads tokenizer.json and any of the
// [OptionalFiles] that exist.
//
// As in transformers, settings such as do_lower_case override the content of tokenizer.json. [Tokenizer.Files] returns
// that file with the overrides applied. If the folder has no tokenizer.json, Load converts the [VocabularyFiles] to the
// tokenizer.json that transformers would save.
func Load(folder fs.FS) (*Tokenizer, error) {
	files, err := readFolder(folder)
	if err != nil {
		return nil, err
	}
	return FromFiles(files)
}

// readFolder returns the files from which [Load] builds the tokenizer, with the overrides applied.
func readFolder(folder fs.FS) (map[string]string, error) {
	files, err := readFiles(folder, append([]string{File}, OptionalFiles()...))
	if err != nil {
		return nil, err
	}
	if _, ok := files[File]; ok {
		applySettings(files)
	} else if files[File], err = convert(folder, files); err != nil {
		return nil, err
	}
	return files, applyLowerCase(folder, files)
}

// readFiles returns the content of each named file, keyed by name. Files that do not exist are skipped.
func readFiles(folder fs.FS, names []string) (map[string]string, error) {
	files := map[string]string{}
	for _, name := range names {
		if data, err := fs.ReadFile(folder, name); err == nil {
			files[name] = string(data)
		} else if !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	return files, nil
}

// Files returns the content of the files that [Load] or [FromFiles] read, keyed by file name.
func (t *Tokenizer) Files() map[string]string { return maps.Clone(t.config.files) }

// Digest returns a hex SHA-256 of the names and contents of the tokenizer's files.
func (t *Tokenizer) Digest() string {
	hash := sha256.New()
	for _, name := range slices.Sorted(maps.Keys(t.config.files)) {
		fmt.Fprintf(hash, "%s %d\n%s", name, len(t.config.files[name]), t.config.files[name])
	}
	return hex.EncodeToString(hash.Sum(nil))
}

// FromFiles builds a tokenizer from file contents that are keyed by file name, as [Tokenizer.Files] returns them.
func FromFiles(files map[string]string) (*Tokenizer, error) {
	t, err := Parse([]byte(files[File]))
	if err != nil {
		return nil, err
	}
	t.config.names, t.config.files = map[string]string{}, maps.Clone(files)
	for _, name := range OptionalFiles() {
		switch data, ok := files[name]; {
		case !ok:
		case name == templateFile:
			t.config.template, t.config.templateIn = data, name
		default:
			if err := t.config.read([]byte(data)); err != nil {
				return nil, fmt.Errorf("%s: %w", name, err)
			}
		}
	}
	return t, nil
}

// read adds the settings from one JSON file to c. It does not replace special tokens that an earlier file has already
// set.
func (c *config) read(data []byte) error {
	var fields map[string]any
	if err := json.Unmarshal(data, &fields); err != nil {
		return err
	}
	for key, value := range fields {
		if object, ok := value.(map[string]any); ok {
			value = object["content"]
		}
		if token, ok := value.(string); (ok || value == nil) && strings.HasSuffix(key, "_token") && c.names[key] == "" {
			c.names[key] = token
		}
	}
	// Ignore huge values, because transformers writes 1e30 to mean no limit.
	if n, ok := fields["model_max_length"].(float64); ok && n > 0 && n <= math.MaxInt32 {
		c.maxLength = int(n)
	}
	ends, _ := fields["eos_token_id"].([]any)
	for _, end := range append(ends, fields["eos_token_id"]) {
		if id, ok := end.(float64); ok && id >= 0 && id <= math.MaxInt32 {
			c.ends = append(c.ends, int32(id))
		}
	}
	c.templateIn = configFile
	switch template := fields["chat_template"].(type) {
	case string:
		c.template = template
	case []any:
		for _, item := range template {
			if named, _ := item.(map[string]any); named["name"] == "default" {
				c.template, _ = named["template"].(string)
			}
		}
	}
	return nil
}

// Special holds the ids of the special tokens. An id is -1 if the tokenizer has no such token. Pad may equal EOS, so
// never detect padding by comparing ids with Pad.
type Special struct{ BOS, EOS, Pad, Unknown, Mask int32 }

// Special returns the ids of the special tokens that the tokenizer's configuration defines. If the configuration does
// not define a role, as is the case for BERT, RoBERTa and GPT-2, a special token with a conventional spelling such as
// "[PAD]" is used.
func (t *Tokenizer) Special() Special {
	return Special{
		BOS:     t.role("bos_token", "<s>", "<|endoftext|>"),
		EOS:     t.role("eos_token", "</s>", "<|endoftext|>"),
		Pad:     t.role("pad_token", "[PAD]", "<pad>"),
		Unknown: t.role("unk_token", "[UNK]", "<unk>", "<|endoftext|>"),
		Mask:    t.role("mask_token", "[MASK]", "<mask>"),
	}
}

func (t *Tokenizer) role(key string, conventional ...string) int32 {
	token, named := t.config.names[key]
	if named {
		conventional = []string{token}
	}
	for _, token := range conventional {
		if id, ok := t.ID(token); ok && token != "" && (named || t.IsSpecial(id)) {
			return id
		}
	}
	return none
}

// EndTokens returns the ids at which generation stops. These are Special.EOS and the ids in eos_token_id of
// generation_config.json.
func (t *Tokenizer) EndTokens() []int32 {
	ends := slices.Clone(t.config.ends)
	if eos := t.Special().EOS; eos != none && !slices.Contains(ends, eos) {
		ends = append(ends, eos)
	}
	return ends
}

// MaxLength returns model_max_length of the configuration, in tokens, or 0 if it sets no limit.
func (t *Tokenizer) MaxLength() int { return t.config.maxLength }
