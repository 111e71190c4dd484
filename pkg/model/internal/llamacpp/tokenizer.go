package llamacpp

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/tokenizer"
)

// tokenizerFile holds the parts of tokenizer.json that the conversion needs.
type tokenizerFile struct {
	Added []struct {
		Content                    string
		LStrip, RStrip, Normalized bool
		SingleWord                 bool `json:"single_word"`
	} `json:"added_tokens"`
	Normalizer   *stage
	PreTokenizer *stage `json:"pre_tokenizer"`
	Model        struct {
		Merges       []merge
		ByteFallback bool `json:"byte_fallback"`
		IgnoreMerges bool `json:"ignore_merges"`
	}
}

// merge is a BPE merge: a pair of tokens, which tokenizer.json writes as "a b" or as ["a", "b"].
type merge [2]string

func (m *merge) UnmarshalJSON(data []byte) error {
	var line string
	if json.Unmarshal(data, &line) != nil {
		return json.Unmarshal(data, (*[2]string)(m))
	}
	m[0], m[1], _ = strings.Cut(line, " ")
	return nil
}

// stage is a normalizer or a pre-tokenizer in tokenizer.json.
type stage struct {
	Type, Behavior, Content, Prepend string
	Normalizers, PreTokenizers       []*stage
	Pattern                          struct{ Regex, String string }
	Invert                           bool
	Split                            *bool
	UseRegex                         *bool  `json:"use_regex"`
	AddPrefixSpace                   bool   `json:"add_prefix_space"`
	IndividualDigits                 bool   `json:"individual_digits"`
	PrependScheme                    string `json:"prepend_scheme"`
}

// steps returns a canonical description of what a stage does, with one string per step. Stages with equal descriptions
// produce the same tokens.
func (s *stage) steps() (all []string) {
	if s == nil {
		return nil
	}
	switch pattern := s.Pattern.Regex + s.Pattern.String; {
	case s.Type == "Sequence":
		for _, inner := range slices.Concat(s.Normalizers, s.PreTokenizers) {
			all = append(all, inner.steps()...)
		}
		return all
	case s.Type == "Split" && (s.Behavior == "Isolated" || s.Behavior == "Removed" && s.Invert):
		return []string{pattern}
	case s.Type == "ByteLevel" && !s.AddPrefixSpace && (s.UseRegex == nil || *s.UseRegex):
		return []string{gpt2Words, "bytes"}
	case s.Type == "ByteLevel" && !s.AddPrefixSpace:
		return []string{"bytes"}
	case s.Type == "Digits" && s.IndividualDigits:
		return []string{"digits"}
	case s.Type == "Metaspace" && s.Split != nil && !*s.Split:
		return []string{"Metaspace(" + s.PrependScheme + ")"}
	default:
		return []string{s.Type + "(" + pattern + s.Content + s.Prepend + ")"}
	}
}

// These are the regular expressions with which byte-level tokenizers split a text.
const (
	gpt2Words    = `'s|'t|'re|'ve|'m|'ll|'d| ?\p{L}+| ?\p{N}+| ?[^\s\p{L}\p{N}]+|\s+(?!\S)|\s+`
	contractions = `(?i:'s|'t|'re|'ve|'m|'ll|'d)`
	letters      = contractions + `|[^\r\n\p{L}\p{N}]?\p{L}+`
	lowerCase    = `[^\r\n\p{L}\p{N}]?[\p{Lu}\p{Lt}\p{Lm}\p{Lo}\p{M}]*[\p{Ll}\p{Lm}\p{Lo}\p{M}]+`
	upperCase    = `[^\r\n\p{L}\p{N}]?[\p{Lu}\p{Lt}\p{Lm}\p{Lo}\p{M}]+[\p{Ll}\p{Lm}\p{Lo}\p{M}]*`
	spaces       = `|\s*[\r\n]+|\s+(?!\S)|\s+`
	rest         = `| ?[^\s\p{L}\p{N}]+[\r\n]*` + spaces
	restSlash    = `| ?[^\s\p{L}\p{N}]+[\r\n/]*` + spaces
	withMarks    = contractions + `|[^\r\n\p{L}\p{N}]?[\p{L}\p{M}]+|\p{N}| ?[^\s\p{L}\p{M}\p{N}]+[\r\n]*` + spaces
	o200k        = lowerCase + contractions + "?|" + upperCase + contractions + `?|\p{N}{1,3}` + restSlash
)

// preTokenizers maps the description of a byte-level tokenizer, as returned by stage.steps, to the name of the matching
// pre-tokenizer in llama.cpp. The step "whole" stands for the setting ignore_merges.
func preTokenizers() map[string]string {
	return map[string]string{
		gpt2Words + " bytes":                                                "gpt-2",
		"digits " + gpt2Words + " bytes":                                    "smollm",
		letters + `|\p{N}{1,3}` + rest + " bytes whole":                     "llama-bpe",
		letters + `|\p{N}{1,3}` + rest + " bytes":                           "smaug-bpe",
		letters + `|\p{N}` + rest + " bytes":                                "qwen2",
		lowerCase + "|" + upperCase + `|\p{N}` + restSlash + " bytes whole": "tekken",
		withMarks + " bytes":                                                "qwen35",
		o200k + " bytes":                                                    "gpt-4o",
	}
}

const prefix = "tokenizer.ggml."

func (f *File) addTokenizer() error {
	var file tokenizerFile
	if err := json.Unmarshal([]byte(f.model.Tokenizer.Files()[tokenizer.File]), &file); err != nil {
		return fmt.Errorf("%s: %w", tokenizer.File, err)
	} else if file.Model.Merges == nil {
		return errors.New("GGUF export supports only BPE tokenizers")
	}
	steps := slices.Concat(file.Normalizer.steps(), file.PreTokenizer.steps())
	if len(steps) > 0 && steps[0] == "NFC()" {
		steps = steps[1:]
		f.note("llama.cpp and Ollama do not normalize Unicode: a text that is not in NFC, such as one with combining accents, gets different tokens than in training")
	}
	f.addVocabulary(&file)
	f.addRoles()
	if !file.Model.ByteFallback || f.arch.name == "gemma4" { // Ollama's gemma4 implementation reads merges and not scores.
		merges := make([]string, len(file.Model.Merges))
		for i, m := range file.Model.Merges {
			merges[i] = m[0] + " " + m[1]
		}
		f.metadata[prefix+"merges"] = merges
	}
	if file.Model.ByteFallback {
		return f.addSentencePiece(strings.Join(steps, " "), file.Model.Merges)
	}
	if file.Model.IgnoreMerges {
		steps = append(steps, "whole")
	}
	name, known := preTokenizers()[strings.Join(steps, " ")]
	if !known {
		return fmt.Errorf("llama.cpp does not support this model's tokenizer, and would split texts differently (the tokenizer's steps "+
			"are %q)", steps)
	}
	if name == "qwen35" {
		f.note("Ollama 0.24 splits words at combining marks, as in Hindi or Thai, so such texts get different tokens there than in training and llama.cpp")
	}
	f.metadata[prefix+"model"], f.metadata[prefix+"pre"] = "gpt2", name
	return nil
}

// addSentencePiece adds the metadata of a SentencePiece-style tokenizer. It converts the ranks of the merges to token
// scores, because llama.cpp always merges the pair whose result has the highest score.
func (f *File) addSentencePiece(steps string, merges []merge) error {
	// Metaspace(first) adds a space only before a text at the very beginning of the input. A chat begins with a special
	// token, so it never gets that space.
	if m := f.model; steps == "Metaspace(first)" && m.Chat != nil && len(m.Prompt) > 0 && m.Tokenizer.IsSpecial(m.Prompt[0]) {
		steps = "Metaspace(never)"
		f.note("llama.cpp and Ollama tokenize chats as in training, but a raw prompt gets the same tokens only if you begin it with a space")
	}
	switch steps {
	case "Prepend(▁) Replace( ▁)", "Metaspace(always)", "Metaspace(first)":
		f.metadata[prefix+"add_space_prefix"] = true
	// The Split step has no effect, because Replace has already removed all spaces.
	case "Replace( ▁)", "Replace( ▁) Split( )", "Metaspace(never)":
		f.metadata[prefix+"add_space_prefix"] = false
	default:
		return fmt.Errorf("llama.cpp does not support this model's tokenizer, and would split texts differently (the tokenizer's steps "+
			"are %q)", steps)
	}
	if steps == "Metaspace(always)" || steps == "Metaspace(first)" {
		f.note("llama.cpp and Ollama put a space before every text and after every special token, but this tokenizer does not always do so; " +
			"such prompts get different tokens than in training")
	}
	scores := slices.Repeat([]float32{-float32(len(merges))}, f.model.Entry.Network.Vocabulary)
	for rank, m := range slices.Backward(merges) {
		if id, _ := f.model.Tokenizer.ID(m[0] + m[1]); int(id) < len(scores) {
			scores[id] = -float32(rank)
		}
	}
	f.metadata[prefix+"model"], f.metadata[prefix+"pre"], f.metadata[prefix+"scores"] = "llama", "default", scores
	return nil
}

// addStripping makes llama.cpp strip the white space after added tokens, if the tokenizer does so in the way that
// Phi-3's does. It returns a function that reports whether llama.cpp will strip after a given token.
//
// llama.cpp applies this rule only to models named "phi3", and fails if such a model lacks any of the tokens </s>,
// <unk>, <s> and <|endoftext|>.
func (f *File) addStripping(file *tokenizerFile) (strips func(token string) bool) {
	needed, roles := []string{"</s>", "<unk>", "<s>", "<|endoftext|>"}, 0
	isPhi3 := !slices.ContainsFunc(needed, func(token string) bool {
		id, ok := f.model.Tokenizer.ID(token)
		return !ok || int(id) >= f.model.Entry.Network.Vocabulary
	})
	for _, a := range file.Added {
		if !slices.Contains(needed, a.Content) {
			isPhi3, roles = isPhi3 && a.RStrip, roles+1
		}
	}
	isPhi3 = isPhi3 && roles > 0
	if isPhi3 {
		f.metadata["general.name"] = "phi3"
	}
	return func(token string) bool { return isPhi3 && !slices.Contains(needed[1:], token) }
}

// addVocabulary adds the token list and the token types, with one entry for each row of the embedding matrix.
func (f *File) addVocabulary(file *tokenizerFile) {
	const normal, control, userDefined, unused, oneByte = 1, 3, 4, 5, 6
	t, added := f.model.Tokenizer, map[int32]string{}
	strips, inexact := f.addStripping(file), []string(nil)
	for _, a := range file.Added {
		id, _ := t.ID(a.Content)
		spelled, _ := t.Token(id)
		added[id] = a.Content
		if a.LStrip || a.RStrip != strips(a.Content) || a.SingleWord || spelled != a.Content {
			inexact = append(inexact, a.Content)
		}
	}
	if len(inexact) > 0 {
		f.note("llama.cpp and Ollama match added tokens without regard to the spaces and letters around them, "+
			"so texts with %q may get different tokens than in training", inexact[:min(len(inexact), 8)])
	}
	tokens, types := make([]string, f.model.Entry.Network.Vocabulary), make([]int32, f.model.Entry.Network.Vocabulary)
	for i := range tokens {
		token, exists := t.Token(int32(i))
		switch content, isAdded := added[int32(i)]; {
		case !exists:
			tokens[i], types[i] = fmt.Sprintf("[PAD%d]", i), unused
		case file.Model.ByteFallback && len(token) == len("<0x00>") && strings.HasPrefix(token, "<0x"):
			tokens[i], types[i] = token, oneByte
		// Tool call tags must not be control tokens, because llama.cpp hides those in answers.
		case t.IsSpecial(int32(i)) && content != "<tool_call>" && content != "</tool_call>" && !slices.Contains(f.arch.visible, content):
			tokens[i], types[i] = content, control
		// llama.cpp decodes "▁" as a space only in normal tokens.
		case isAdded && !(file.Model.ByteFallback && strings.Contains(content, "▁")):
			tokens[i], types[i] = content, userDefined
		default:
			tokens[i], types[i] = token, normal
		}
	}
	f.metadata[prefix+"tokens"], f.metadata[prefix+"token_type"] = tokens, types
}

// addRoles adds the IDs of the special tokens, such as those that start a prompt and end an answer. It makes llama.cpp
// prepend the start token only if training did.
func (f *File) addRoles() {
	m, special := f.model, f.model.Tokenizer.Special()
	roles := map[string]int32{"bos": special.BOS, "eos": special.EOS, "unknown": special.Unknown, "padding": special.Pad}
	if special.EOS < 0 {
		roles["eos"] = m.AnswerEnd
	}
	others := slices.DeleteFunc(slices.Clone(m.EndTokens), func(id int32) bool { return id == roles["eos"] || id == m.AnswerEnd })
	roles["eot"] = m.AnswerEnd
	if len(others) > 0 {
		roles["eom"] = others[0]
	}
	for role, id := range roles {
		if id >= 0 && int(id) < m.Entry.Network.Vocabulary {
			f.metadata[prefix+role+"_token_id"] = int(id)
		}
	}
	added := m.Tokenizer.Encode("", tokenizer.Options{}).IDs
	f.metadata[prefix+"add_bos_token"] = len(added) > 0 && added[0] == special.BOS && len(m.Prompt) > 0 && m.Prompt[0] == special.BOS
	// The chat template already writes the start token, and Ollama would add a second one.
	if f.arch.name == "gemma4" && m.Chat != nil {
		f.metadata[prefix+"add_bos_token"] = false
	}
	f.metadata[prefix+"add_eos_token"] = false
	f.metadata[prefix+"eos_token_ids"] = m.EndTokens // Ollama reads the end tokens from this key.
}
