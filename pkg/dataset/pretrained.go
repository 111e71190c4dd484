package dataset

import (
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/base/shapes"
	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	"github.com/lockstep-ml/lockstep/pkg/tokenizer"
)

// Tokenizer names the tokenizer of a pretrained model for a named input.
type Tokenizer struct {
	// Model is a folder, or hf://owner/name@commit.
	Model string
	shard.Tokenizer
}

// tokenized is implemented by the options of formats that have tokenizersField. Their fit finds
// the tokenizers in the manifest, loaded.
type tokenized interface{ tokenizers() []Tokenizer }

// Tokenizers returns the pretrained tokenizers that the data section names.
func (s *Spec) Tokenizers() []Tokenizer {
	if o, ok := s.Options.(tokenized); ok {
		return o.tokenizers()
	}
	return nil
}

func tokenizersField() nn.Field {
	return nn.Field{Name: "tokenizers", Type: nn.TypeMappings, Summary: "the tokenizers of pretrained models; filled in when the job is resolved", Fields: []nn.Field{
		{Name: "input", Type: nn.TypeText, Required: true, Summary: "the named input: one text column, or a pair"},
		{Name: "model", Type: nn.TypeText, Required: true, Summary: "hf://owner/name@commit, or a folder with tokenizer.json"},
		{Name: "size", Type: nn.TypeInteger, Required: true, Min: bound(1), Max: bound(1 << 24), Summary: "the number of the model's token embeddings"},
		{Name: "length", Type: nn.TypeInteger, Required: true, Min: bound(1), Max: bound(1 << 16), Summary: "maximum number of tokens, special tokens included; longer texts are truncated"},
		{Name: "prompt", Type: nn.TypeText, Summary: "precedes every text; the default prompt of a sentence-transformers model"},
		{Name: "truncate_left", Type: nn.TypeBoolean, Summary: "a text that is too long loses its beginning, not its end"},
		{Name: "sha256", Type: nn.TypeText, Summary: "the checksum of the tokenizer's files"},
	}}
}

func decodeTokenizers(a nn.Args) (all []Tokenizer) {
	for _, t := range a.Mappings("tokenizers") {
		all = append(all, Tokenizer{t.Text("model"), shard.Tokenizer{Input: t.Text("input"), SHA256: t.Text("sha256"), Size: t.Int("size"), Length: t.Int("length"),
			Prompt: t.Text("prompt"), TruncateLeft: t.Bool("truncate_left")}})
	}
	return all
}

// LoadTokenizers reads the files of the pretrained tokenizers below root, and returns the
// Tokenizers of a fit. known are those of an earlier fit, or nil; their checksums must match.
func (s *Spec) LoadTokenizers(root string, known []shard.Tokenizer) ([]shard.Tokenizer, error) {
	var all []shard.Tokenizer
	loaded := map[string]*tokenizer.Tokenizer{}
	for i, t := range s.Tokenizers() {
		var err error
		if i < len(known) {
			t.Tokenizer = known[i]
		}
		if t.Loaded == nil {
			t.Loaded = loaded[t.Model]
		}
		if t.Loaded == nil && s.TokenizerFile != "" {
			t.Model = s.TokenizerFile
			t.Loaded, err = s.storedTokenizer(root, t.Input)
		} else if t.Loaded == nil {
			t.Loaded, err = tokenizer.Load(hub.Locate(s.Scope, root, t.Model))
		}
		if err == nil {
			err = t.check()
		}
		if err != nil {
			return nil, &Error{Path: fmt.Sprintf("data.tokenizers[%d]", i), Msg: fmt.Sprintf("%s: %v", t.Model, err), Err: err}
		}
		t.SHA256, loaded[t.Model] = t.Loaded.Digest(), t.Loaded
		all = append(all, t.Tokenizer)
	}
	return all, nil
}

// storedTokenizer reads the tokenizer of a named input from TokenizerFile.
func (s *Spec) storedTokenizer(root, input string) (*tokenizer.Tokenizer, error) {
	f, err := s.Scope.Open(s.Scope.Path(root, s.TokenizerFile))
	if err != nil {
		return nil, err
	}
	defer f.Close() // read only: nothing can be lost
	_, metadata, err := safetensors.ReadHead(f)
	if err != nil {
		return nil, err
	}
	m, err := shard.CodingOf(metadata)
	if err != nil {
		return nil, err
	}
	if m == nil || m.Fit.TokenizerOf(input) == nil {
		return nil, fmt.Errorf("has no tokenizer for the input %s; remove start.standalone", input)
	}
	return m.Fit.TokenizerOf(input).Loaded, nil
}

func (t Tokenizer) check() error {
	switch special := len(t.Loaded.EncodePair("", "", tokenizer.Options{}).IDs); {
	case t.SHA256 != "" && t.SHA256 != t.Loaded.Digest():
		return fmt.Errorf("the tokenizer has the checksum %s, but the job requires %s; restore its files, or remove sha256", t.Loaded.Digest(), t.SHA256)
	case t.Loaded.VocabSize() > t.Size:
		return fmt.Errorf("the tokenizer has %d tokens, but the model has embeddings for %d; use the tokenizer that it was trained with", t.Loaded.VocabSize(), t.Size)
	case t.Length <= special:
		return fmt.Errorf("a length of %d leaves no room for text beside the special tokens; raise it", t.Length)
	}
	return nil
}

// givenTexts sets the inputs of m to the texts that the tokenizers encode.
func (s *Spec) givenTexts(o *CSV, m *shard.Manifest) (err error) {
	if m.Fit.Tokenizers, err = s.LoadTokenizers("", nil); err != nil {
		return err
	}
	for _, name := range o.inputColumns() {
		m.Fit.Columns = append(m.Fit.Columns, shard.Column{Name: name, Type: colText})
	}
	m.Input.Features, err = tableFeatures(o, m.Fit)
	return err
}

// positionSize returns the numbers per position of a stored column of variable length.
func positionSize(m *shard.Manifest, p shard.Plane) int {
	for _, f := range m.Input.Features {
		if f.Name == p.Name && len(f.Shape) > 0 {
			return max(shapes.Size(f.Shape[1:]), 1)
		}
	}
	return 1
}

// Longest returns the positions of the longest record of a named input of variable length.
func (all Manifests) Longest(input string) (n int) {
	for _, m := range []*shard.Manifest{all.Train, all.Test, all.Validation} {
		if m == nil {
			continue
		}
		for _, p := range m.Planes {
			if p.Name == input && p.Role == shard.RoleTokens {
				n = max(n, p.Longest/positionSize(m, p))
			}
		}
	}
	return n
}
