package pretrained

import (
	"fmt"
	"slices"
	"strings"
)

// Kind says what a family reads and how it is usually used.
type Kind int

// The kinds of families.
const (
	TextEncoder   Kind = iota // reads a whole text or pair at once, like BERT
	LanguageModel             // predicts the next token, like Llama
	ImageModel                // reads an image
)

// family maps the configurations of one architecture to layers.
type family struct {
	name string // model_type, or the architecture of a timm model
	timm bool
	// multimodal is the model_type of the models that have this family as their text_config. textDefaults are
	// the sizes that their files may omit.
	multimodal   string
	textDefaults fields
	// publishedWithCode means that auto_map names code which transformers has since adopted, and ignores.
	publishedWithCode bool
	// class and pooler are Network.Class and Network.Pooler.
	class  string
	pooler bool
	kind   Kind
	// convolutional means that the hidden states are a feature map (channels, height, width).
	convolutional bool
	// skipsPadding means that Open sets hfconfig.SkipsPadding.
	skipsPadding bool
	// prefix begins the names of the backbone's tensors in a file that also has a head.
	prefix string
	// backbone appends the layers up to the hidden states, and sets the sizes of the Network.
	backbone func(b *builder)
	// head appends the classification head that transformers has for the family.
	head func(b *builder)
	// tokenHead appends its head for token classification; nil means that of BERT.
	tokenHead func(b *builder)
}

func families() []family {
	return append([]family{bertFamily(), distilBERTFamily(), robertaFamily("roberta", "Roberta"), robertaFamily("xlm-roberta", "XLMRoberta"),
		mpNetFamily(), modernBERTFamily(), gpt2Family(), llamaFamily(), qwen2Family(), qwen3Family(), mistralFamily(), smolLM3Family(), gemma3Family(),
		gemma4Family("", "Gemma4Text"), gemma4Family("_unified", "Gemma4UnifiedText"), phi3Family(), qwen35Family(),
		viTFamily(), dinoV2Family(), resNetFamily()}, timmFamilies()...)
}

// pooling returns the pooling that suits the family.
func (f family) pooling() string {
	if f.convolutional {
		return "mean"
	}
	return map[Kind]string{TextEncoder: "mean", LanguageModel: "last", ImageModel: "first"}[f.kind]
}

// findFamily returns the family of a configuration.
func findFamily(c Config) (family, error) {
	name, _ := c["model_type"].(string)
	architecture, timm := c["architecture"].(string)
	if timm {
		name = architecture
	}
	all := slices.DeleteFunc(families(), func(f family) bool { return f.timm != timm })
	if i := slices.IndexFunc(all, func(f family) bool { return f.name == name }); i >= 0 {
		if name == "gemma3_text" && c["use_bidirectional_attention"] == true { // EmbeddingGemma
			all[i].kind = TextEncoder
		}
		return all[i], nil
	}
	if !timm {
		return family{}, unsupported(name, c)
	}
	var names []string
	for _, f := range all {
		names = append(names, f.name)
	}
	return family{}, fmt.Errorf("config.json: timm's architecture %q is not supported; of timm, lockstep implements %s", name, strings.Join(names, ", "))
}

// KindOf returns the kind of a configuration's family, or an error if that is not supported.
func KindOf(c Config) (Kind, error) {
	f, err := findFamily(c)
	return f.kind, err
}
