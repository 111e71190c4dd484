package tokenizer

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
)

// These files describe the tokenizer of an older model that has no tokenizer.json.
const (
	wordPieceFile = "vocab.txt"
	bpeFile       = "vocab.json"
	mergesFile    = "merges.txt"
	addedFile     = "added_tokens.json"
	modelFile     = "config.json" // modelFile determines the tokenizer class if tokenizer_config.json does not specify it.
)

// VocabularyFiles returns the names of the files that [Load] looks for in a folder that has no tokenizer.json.
func VocabularyFiles() []string {
	return []string{wordPieceFile, bpeFile, mergesFile, addedFile, modelFile}
}

const writeFile = "you can create " + File + " in Python with transformers' AutoTokenizer.from_pretrained(model).save_pretrained(folder)"

// class describes a tokenizer class of transformers, such as BertTokenizer. It supplies the settings that are not
// stored in the vocabulary files.
type class struct {
	wordPiece bool   // true for WordPiece, false for byte-level BPE
	processor string // the type of the post-processor that adds cls_token and sep_token
	words     string // words is the regular expression that splits NFC-normalized text into words, or "" for GPT-2's default.
	tokens    object // the default special tokens
}

// findClass returns the tokenizer class for name, which is either a class name of transformers or a model_type.
func findClass(name string) (class, bool) {
	const end = "<|endoftext|>"
	roberta := object{"bos_token": "<s>", "eos_token": "</s>", "unk_token": "<unk>", "sep_token": "</s>", "pad_token": "<pad>", "cls_token": "<s>", "mask_token": "<mask>"}
	switch unicode15.ToLower(strings.TrimSuffix(strings.TrimSuffix(name, "Fast"), "Tokenizer")) {
	case "bert", "distilbert":
		return class{wordPiece: true, processor: "BertProcessing",
			tokens: object{"unk_token": "[UNK]", "sep_token": "[SEP]", "pad_token": "[PAD]", "cls_token": "[CLS]", "mask_token": "[MASK]"}}, true
	case "mpnet":
		roberta["unk_token"], roberta["mask_token"] = "[UNK]", object{"content": "<mask>", "lstrip": true}
		return class{wordPiece: true, processor: "RobertaProcessing", tokens: roberta}, true
	case "roberta":
		return class{processor: "RobertaProcessing", tokens: roberta}, true
	case "gpt2":
		return class{tokens: object{"bos_token": end, "eos_token": end, "unk_token": end}}, true
	case "qwen2", "qwen3":
		return class{words: `(?i:'s|'t|'re|'ve|'m|'ll|'d)|[^\r\n\p{L}\p{N}]?\p{L}+|\p{N}| ?[^\s\p{L}\p{N}]+[\r\n]*|\s*[\r\n]+|\s+(?!\S)|\s+`,
			tokens: object{"eos_token": end, "unk_token": end, "pad_token": end}}, true
	}
	return class{}, false
}

// converter builds a tokenizer.json from the vocabulary files of an older model.
type converter struct {
	class
	files  map[string]string
	config object // the class's defaults, overridden by tokenizer_config.json
	vocab  vocabulary
	added  []addedToken
}

// convert builds the tokenizer.json that transformers would save for a folder that only has vocabulary files. The map
// holds the content of the folder's [OptionalFiles], keyed by file name.
func convert(folder fs.FS, optional map[string]string) (string, error) {
	files, err := readFiles(folder, VocabularyFiles())
	if err != nil {
		return "", err
	}
	if files[wordPieceFile] == "" && files[bpeFile] == "" {
		return "", noVocabulary(folder)
	}
	maps.Copy(files, optional)
	config := settings(files, configFile)
	name := cmp.Or(textOf(config["tokenizer_class"]), textOf(settings(files, modelFile)["tokenizer_class"]), textOf(settings(files, modelFile)["model_type"]))
	class, ok := findClass(name)
	if !ok {
		return "", fmt.Errorf("%s is missing, and lockstep cannot build it for the tokenizer_class or model_type %q (only for BERT, "+
			"DistilBERT, MPNet, RoBERTa, GPT-2 and Qwen2); %s", File, name, writeFile)
	}
	c := &converter{class: class, files: files, config: maps.Clone(class.tokens)}
	maps.Copy(c.config, config)
	file, err := c.pipeline()
	if err == nil {
		err = c.addTokens()
	}
	if err == nil {
		file["post_processor"], err = c.postProcessor()
	}
	if err != nil {
		return "", err
	}
	file["version"], file["added_tokens"] = "1.0", c.addedSpecs()
	text, err := json.Marshal(file)
	return string(text), err
}

// noVocabulary returns the error for a folder without any supported tokenizer files, with advice on how to get them.
func noVocabulary(folder fs.FS) error {
	for _, name := range []string{"tokenizer.model", "spiece.model", "sentencepiece.bpe.model", "spm.model"} {
		if _, err := fs.Stat(folder, name); err == nil {
			return fmt.Errorf("the model's only tokenizer is the SentencePiece model %s, which lockstep cannot read. After you install "+
				"the Python package sentencepiece, %s", name, writeFile)
		}
	}
	return fmt.Errorf("the model has no tokenizer (%s: %w, nor does %s or %s). Copy the tokenizer's files from the base model, or %s",
		File, fs.ErrNotExist, wordPieceFile, bpeFile, writeFile)
}

// pipeline reads the vocabulary, and returns the normalizer, pre-tokenizer, model and decoder sections of
// tokenizer.json.
func (c *converter) pipeline() (object, error) {
	needed := []string{bpeFile, mergesFile}
	if c.wordPiece {
		needed = []string{wordPieceFile}
	}
	for _, name := range needed {
		if text, ok := c.files[name]; !ok {
			return nil, fmt.Errorf("%s is missing, and so is %s; copy the tokenizer's files from the base model", File, name)
		} else if !utf8.ValidString(text) {
			return nil, fmt.Errorf("%s is not UTF-8 text; download it again", name)
		}
	}
	if c.wordPiece {
		return c.wordPiecePipeline(), nil
	}
	return c.bpePipeline()
}

func (c *converter) wordPiecePipeline() object {
	c.vocab = vocabulary{}
	for id, line := range slices.Collect(strings.Lines(c.files[wordPieceFile])) {
		c.vocab[strings.TrimRightFunc(line, unicode.IsSpace)] = int32(id)
	}
	return object{
		"normalizer": object{"type": "BertNormalizer", "clean_text": true, "strip_accents": c.config["strip_accents"],
			"lowercase": c.flag("do_lower_case", true), "handle_chinese_chars": c.flag("tokenize_chinese_chars", true)},
		"pre_tokenizer": object{"type": "BertPreTokenizer"},
		"model": object{"type": "WordPiece", "vocab": c.vocab, "unk_token": textOf(c.config["unk_token"]),
			"continuing_subword_prefix": "##", "max_input_chars_per_word": 100},
		"decoder": object{"type": "WordPiece", "prefix": "##", "cleanup": true},
	}
}

func (c *converter) bpePipeline() (object, error) {
	if err := json.Unmarshal([]byte(c.files[bpeFile]), &c.vocab); err != nil {
		return nil, fmt.Errorf("%s does not map tokens to ids: %w", bpeFile, err)
	}
	merges := []string{}
	for i, line := range slices.Collect(strings.Lines(c.files[mergesFile])) {
		line = strings.TrimRight(line, "\r\n")
		switch {
		case strings.HasPrefix(line, "#version"):
		case strings.Count(line, " ") != 1:
			return nil, fmt.Errorf("%s:%d: expected two tokens with a space between them, got %.40q", mergesFile, i+1, line)
		default:
			merges = append(merges, line)
		}
	}
	bytes := object{"type": "ByteLevel", "add_prefix_space": c.flag("add_prefix_space", false), "trim_offsets": true, "use_regex": c.words == ""}
	file := object{"pre_tokenizer": bytes, "decoder": bytes, "model": object{"type": "BPE", "vocab": c.vocab, "merges": merges}}
	if c.words != "" {
		split := object{"type": "Split", "pattern": object{"Regex": c.words}, "behavior": "Isolated", "invert": false}
		file["normalizer"], file["pre_tokenizer"] = object{"type": "NFC"}, object{"type": "Sequence", "pretokenizers": []any{split, bytes}}
	}
	return file, nil
}

func (c *converter) flag(key string, fallback bool) bool {
	if value, ok := c.config[key].(bool); ok {
		return value
	}
	return fallback
}

// postProcessor returns the post_processor section of tokenizer.json, which adds special tokens around a text.
func (c *converter) postProcessor() (any, error) {
	if c.processor != "" {
		cls, sep := c.find(textOf(c.config["cls_token"])), c.find(textOf(c.config["sep_token"]))
		if cls == nil || sep == nil {
			return nil, errors.New(configFile + ": cls_token or sep_token is missing, but this tokenizer needs both")
		}
		return object{"type": c.processor, "cls": []any{cls.Content, cls.ID}, "sep": []any{sep.Content, sep.ID},
			"trim_offsets": c.flag("trim_offsets", true), "add_prefix_space": c.flag("add_prefix_space", false)}, nil
	}
	special := object{}
	around := func(role string, typeID int) []any {
		token := c.find(textOf(c.config[role]))
		if token == nil || !c.flag("add_"+role, false) {
			return nil
		}
		special[token.Content] = object{"id": token.Content, "ids": []int32{token.ID}, "tokens": []string{token.Content}}
		return []any{object{"SpecialToken": object{"id": token.Content, "type_id": typeID}}}
	}
	text := func(name string, typeID int) []any {
		return slices.Concat(around("bos_token", typeID), []any{object{"Sequence": object{"id": name, "type_id": typeID}}}, around("eos_token", typeID))
	}
	return object{"type": "TemplateProcessing", "single": text("A", 0), "pair": append(text("A", 0), text("B", 1)...), "special_tokens": special}, nil
}
