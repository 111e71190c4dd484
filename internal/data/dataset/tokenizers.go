package dataset

import (
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/domain/finding"
	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/internal/tokenizer"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Tokenizers returns the pretrained tokenizers that the job's data section lists.
func (s *Spec) Tokenizers() []Tokenizer { return s.hooks().Tokenizers }

// LoadTokenizers loads the spec's pretrained tokenizers from their files below root, and returns them in the form of
// shard.Fit.Tokenizers. The last argument holds the tokenizers that were recorded when the data was fitted earlier, or
// is nil. The files must match their recorded checksums.
func (s *Spec) LoadTokenizers(root string, known []shard.Tokenizer) ([]shard.Tokenizer, error) {
	var all []shard.Tokenizer
	loaded := map[string]*tokenizer.Tokenizer{}
	for i, t := range s.Tokenizers() {
		var err error
		if prompt := s.hooks().Prompt; prompt != nil {
			t.Prompt = prompt(t.Tokenizer)
		}
		if i < len(known) {
			t.Tokenizer = known[i]
		}
		// Inputs that use the same model share one loaded tokenizer.
		if t.Loaded == nil {
			t.Loaded = loaded[t.Model]
		}
		if t.Loaded == nil && s.TokenizerFile != "" {
			t.Model = s.TokenizerFile
			t.Loaded, err = s.storedTokenizer(root, t.Input)
		} else if t.Loaded == nil {
			t.Loaded, err = s.Decoding.Tokenizers.Load(hub.Locate(s.Scope, root, t.Model))
		}
		if err == nil {
			err = checkTokenizer(t)
		}
		if err != nil {
			return nil, &Error{Path: fmt.Sprintf("data.tokenizers[%d]", i), Msg: fmt.Sprintf("%s: %v", t.Model, err), Err: err}
		}
		t.SHA256, loaded[t.Model] = t.Loaded.Digest(), t.Loaded
		all = append(all, t.WithPrompt(t.Prompt))
	}
	return all, nil
}

// storedTokenizer reads the tokenizer of a named input from TokenizerFile.
func (s *Spec) storedTokenizer(root, input string) (*tokenizer.Tokenizer, error) {
	f, err := s.Scope.Open(s.Scope.Path(root, s.TokenizerFile))
	if err != nil {
		return nil, err
	}
	defer f.Close() // Ignore the error: the file was only read.
	_, metadata, err := safetensors.ReadHead(f)
	if err != nil {
		return nil, err
	}
	m, err := shard.CodingOf(metadata)
	if err != nil {
		return nil, err
	}
	if m == nil || m.Fit.TokenizerOf(input) == nil {
		return nil, fmt.Errorf("the model file does not contain a tokenizer for the input %s; remove start.standalone", input)
	}
	return m.Fit.TokenizerOf(input).Loaded, nil
}

func checkTokenizer(t Tokenizer) error {
	switch special := len(t.Loaded.EncodePair("", "", tokenizer.Options{}).IDs); {
	case t.SHA256 != "" && t.SHA256 != t.Loaded.Digest():
		return finding.OfChecksum("the tokenizer has", t.Loaded.Digest(), t.SHA256, "")
	case !hasEmbeddings(t):
		return fmt.Errorf("the tokenizer has %d tokens, but the model has embeddings for %d; use the tokenizer that it was trained with", t.Loaded.VocabSize(), t.Size)
	case t.Length <= special:
		return fmt.Errorf("the maximum text length of %d tokens is too short, because the special tokens alone take %d; increase the length",
			t.Length, special)
	}
	return nil
}

// hasEmbeddings reports whether the model has an embedding for every token that ordinary text needs. A special token
// may lack an embedding, unless it is the end token or is added to every text. For example, the small Gemma 3 model has
// no embedding for its image token.
func hasEmbeddings(t Tokenizer) bool {
	always := append(t.Loaded.EncodePair("", "", tokenizer.Options{}).IDs, t.Loaded.Special().EOS)
	for id := int32(t.Size); int(id) < t.Loaded.VocabSize(); id++ {
		if !t.Loaded.IsSpecial(id) || slices.Contains(always, id) {
			return false
		}
	}
	return true
}

// positionSize returns how many values a variable-length column stores for each position of its sequence.
func positionSize(m *shard.Manifest, p shard.Plane) int {
	for _, f := range m.Input.Features {
		if f.Name == p.Name && len(f.Shape) > 0 {
			return max(shapes.Size(f.Shape[1:]), 1)
		}
	}
	return 1
}

// Longest returns the length, in positions, of the longest record of the named variable-length input in any split.
func (all Manifests) Longest(input string) (n int) {
	for _, m := range []*shard.Manifest{all.Train, all.Test, all.Validation} {
		if m == nil {
			continue
		}
		planes := m.Planes
		if m.Refit != nil {
			planes = slices.Concat(planes, m.Refit.Planes)
		}
		for _, p := range planes {
			if p.Name == input && p.Role == shard.RoleTokens {
				n = max(n, p.Longest/positionSize(m, p))
			}
		}
	}
	return n
}
