package pretrained

import (
	"fmt"
	"slices"
	"strings"
)

// Kind classifies a model architecture by its input and its typical use.
type Kind int

// These are the kinds of model architectures.
const (
	TextEncoder   Kind = iota // reads a whole text or pair at once, like BERT
	LanguageModel             // predicts the next token, like Llama
	ImageModel                // reads an image
)

// family describes one model architecture, such as BERT or Llama, and how to build its layers from a config.json.
type family struct {
	name string // model_type, or the architecture of a timm model
	timm bool
	// multimodal is the model_type of the multimodal models that use this architecture as their text model.
	// textDefaults holds the default values for sizes that such a model's config.json may omit from its text_config.
	multimodal   string
	textDefaults fields
	// publishedWithCode is true if the models were published with custom code in auto_map that has since become part of
	// transformers. transformers ignores auto_map for these models, and so does lockstep.
	publishedWithCode bool
	// class is the prefix of the architecture's class names in transformers, such as "Bert". pooler is true if the base
	// class, such as BertModel, has a layer named pooler.dense.
	class  string
	pooler bool
	kind   Kind
	// convolutional means that the hidden states are a feature map (channels, height, width).
	convolutional bool
	// skipsPadding is true if padding tokens do not count toward positions, as in RoBERTa. Open then sets
	// hfconfig.SkipsPadding in the configuration.
	skipsPadding bool
	// prefix is the prefix of the backbone's tensor names, such as "bert.". Only weight files that also contain a head
	// use it.
	prefix string
	// backbone appends the layers up to the hidden states, and sets the sizes of the Network.
	backbone func(b *builder)
	// neck appends the pretrained layers between the pooling and the classifier, if the architecture has any. They are
	// part of the embedding, and are frozen together with the backbone.
	neck func(b *builder)
	// head appends the same classification head that transformers uses for this architecture.
	head func(b *builder)
	// tokenHead appends the head for token classification. If it is nil, BERT's head is used.
	tokenHead func(b *builder)
}

func families() []family {
	return append([]family{bertFamily(), distilBERTFamily(), robertaFamily("roberta", "Roberta"), robertaFamily("xlm-roberta", "XLMRoberta"),
		mpNetFamily(), modernBERTFamily(), gpt2Family(), llamaFamily(), qwen2Family(), qwen3Family(), mistralFamily(), smolLM3Family(), gemma3Family(),
		gemma4Family("", "Gemma4Text"), gemma4Family("_unified", "Gemma4UnifiedText"), phi3Family(), qwen35Family(),
		viTFamily(), dinoV2Family(), resNetFamily()}, timmFamilies()...)
}

// pooling returns the default way to pool this architecture's hidden states into one vector.
func (f family) pooling() string {
	if f.convolutional {
		return "mean"
	}
	return map[Kind]string{TextEncoder: "mean", LanguageModel: "last", ImageModel: "first"}[f.kind]
}

// findFamily returns the model architecture that c describes, or an error if it is not supported.
func findFamily(c Config) (family, error) {
	name, _ := c["model_type"].(string)
	architecture, timm := c["architecture"].(string)
	if timm {
		name = architecture
	}
	all := slices.DeleteFunc(families(), func(f family) bool { return f.timm != timm })
	if i := slices.IndexFunc(all, func(f family) bool { return f.name == name }); i >= 0 {
		// EmbeddingGemma is a Gemma 3 that is used as an encoder.
		if name == "gemma3_text" && c["use_bidirectional_attention"] == true {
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
	return family{}, fmt.Errorf("config.json: timm's architecture %q is not supported; choose a model with one of these architectures: %s", name, strings.Join(names, ", "))
}

// KindOf returns the kind of the model that c describes, or an error if its architecture is not supported.
func KindOf(c Config) (Kind, error) {
	f, err := findFamily(c)
	return f.kind, err
}
