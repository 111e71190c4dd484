package core

import (
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/encoder"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Tokens configures the built-in tokenizer, which converts text to token ids.
type Tokens struct {
	// By is the unit into which text is split, either "word" or "char". A word is a run of letters, digits and
	// apostrophes. Any other character except white space is a token of its own.
	By string
	// Lower converts the text to lower case first.
	Lower bool
	// Vocabulary is the size of the vocabulary, which consists of the most frequent tokens of the training text. All
	// other tokens get the id 1.
	Vocabulary int
	// Length is the number of tokens of a record.
	Length int
	// Version is the version of the tokenization rules, starting at 1. Zero selects the newest version.
	Version int
}

// maxVocabulary limits the size of a vocabulary, because the whole vocabulary is stored and sent in the manifest.
const maxVocabulary = 100_000

// TokenFields returns the schema of the job fields that configure the built-in tokenizer. The arguments are the data
// format's default values for Tokens.By and Tokens.Length.
func TokenFields(by string, length int) []nn.Field {
	return []nn.Field{
		{Name: "tokens", Type: nn.TypeText, Default: by, Values: []string{"word", "char"}, Summary: "tokenizes text into words or characters"},
		{Name: "lower", Type: nn.TypeBoolean, Default: by == "word", Summary: "converts text to lower case first"},
		{Name: "vocabulary", Type: nn.TypeInteger, Default: 10_000, Min: Bound(3), Max: Bound(maxVocabulary),
			Summary: "the size of the vocabulary, which consists of the most frequent tokens in the training text. Token 0 is padding, and token 1 stands for all unknown words"},
		{Name: "length", Type: nn.TypeInteger, Default: length, Min: Bound(1), Max: Bound(1 << 16), Summary: "maximum number of tokens per record; longer texts are truncated"},
		{Name: "tokenizer", Type: nn.TypeInteger, Default: encoder.NewestSplitter, Min: Bound(encoder.FirstSplitter), Max: Bound(encoder.NewestSplitter),
			Summary: "the version of the word tokenizer. Unlike version 1, version 2 treats accents, vowel signs and typographic apostrophes as parts " +
				"of words, and reads an emoji as one token"},
	}
}

// DecodeTokens converts the values of the job fields in TokenFields to Tokens.
func DecodeTokens(a nn.Args) Tokens {
	return Tokens{By: a.Text("tokens"), Lower: a.Bool("lower"), Vocabulary: a.Int("vocabulary"), Length: a.Int("length"), Version: a.Int("tokenizer")}
}

// TokensWithDefaults returns t with its zero fields set to their defaults.
func TokensWithDefaults(t Tokens, by string, length int) Tokens {
	if t.By == "" {
		t.By = by
	}
	if t.Vocabulary == 0 {
		t.Vocabulary = 10_000
	}
	if t.Length == 0 {
		t.Length = length
	}
	if t.Version == 0 {
		t.Version = encoder.NewestSplitter
	}
	return t
}

// FittedTokens returns t with the tokenizer version that was used for the training text.
func FittedTokens(t Tokens, fit shard.Fit) Tokens {
	t.Version = max(fit.Tokenizer, encoder.FirstSplitter)
	return t
}

// TokenType returns the integer type in which to store the ids of a vocabulary of n tokens.
func TokenType(n int) shard.Type {
	if n <= 1<<16 {
		return shard.U16
	}
	return shard.I32
}

// TokenSplitter returns the splitter that divides text into words or characters as t specifies.
func TokenSplitter(t Tokens) encoder.Splitter {
	return encoder.Splitter{Chars: t.By == "char", Lower: t.Lower, Version: t.Version}
}

// TokenFitter returns a fitter that learns a vocabulary with the settings in t.
func TokenFitter(t Tokens) *encoder.TextFitter {
	return &encoder.TextFitter{Splitter: TokenSplitter(t), Size: t.Vocabulary}
}

// VocabularyOf returns the tokenizer that was fitted to the training text.
func VocabularyOf(t Tokens, fit shard.Fit) *encoder.Vocabulary {
	return encoder.NewVocabulary(TokenSplitter(FittedTokens(t, fit)), fit.Vocabulary)
}

// Tokenizer specifies which pretrained model's tokenizer encodes one named input.
type Tokenizer struct {
	// Model is a folder, or hf://owner/name@commit.
	Model string
	shard.Tokenizer
}

// TokenizersField returns the schema of the job field data.tokenizers, for formats that support pretrained tokenizers.
// The tokenizers are loaded and stored in the manifest before the format's Reader.Fit is called.
func TokenizersField() nn.Field {
	return nn.Field{Name: "tokenizers", Type: nn.TypeMappings, Summary: "the tokenizers of the job's pretrained models. lockstep fills in this field", Fields: []nn.Field{
		{Name: "input", Type: nn.TypeText, Required: true, Summary: "the name of the input to tokenize, which is one text column or a pair of text columns"},
		{Name: "model", Type: nn.TypeText, Required: true, Summary: "hf://owner/name@commit, or a folder with the tokenizer's files"},
		{Name: "size", Type: nn.TypeInteger, Required: true, Min: Bound(1), Max: Bound(1 << 24), Summary: "the number of the model's token embeddings"},
		{Name: "length", Type: nn.TypeInteger, Required: true, Min: Bound(1), Max: Bound(1 << 16), Summary: "maximum number of tokens, special tokens included; longer texts are truncated"},
		{Name: "prompt", Type: nn.TypeText, Summary: "the default prompt of a sentence-transformers model. It is put before every text, unless the job sets `prompts`"},
		{Name: "skip_prompt", Type: nn.TypeBoolean, Summary: "excludes the prompt's tokens from pooling"},
		{Name: "truncate_left", Type: nn.TypeBoolean, Summary: "truncates long texts at the beginning instead of the end"},
		{Name: "sha256", Type: nn.TypeText, Summary: "the checksum of the tokenizer's files"},
	}}
}

// DecodeTokenizers converts the value of the job field data.tokenizers to a list of tokenizers.
func DecodeTokenizers(a nn.Args) (all []Tokenizer) {
	for _, t := range a.Mappings("tokenizers") {
		all = append(all, Tokenizer{t.Text("model"), shard.Tokenizer{Input: t.Text("input"), SHA256: t.Text("sha256"), Size: t.Int("size"), Length: t.Int("length"),
			Prompt: t.Text("prompt"), SkipPrompt: t.Bool("skip_prompt"), TruncateLeft: t.Bool("truncate_left")}})
	}
	return all
}

// PretrainedFeature returns the network input that a pretrained tokenizer produces from the given columns. With T as
// the maximum number of tokens, one text becomes token ids of shape (T). A pair of texts has the shape (T, 2), with a
// token id and a token type at each position.
func PretrainedFeature(t *shard.Tokenizer, columns []string) shard.Feature {
	f := shard.Feature{Name: t.Input, Columns: columns, Shape: []int{t.Length}, Tokens: t.Size, Variable: true, Unpooled: t.Unpooled}
	if len(columns) == 2 {
		f.Shape = append(f.Shape, 2)
	}
	return f
}
