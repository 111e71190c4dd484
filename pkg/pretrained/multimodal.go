package pretrained

import (
	"maps"
	"slices"
	"strings"
)

// MultimodalKey is the key of a Config that names the model_type of the multimodal model whose text model it describes.
const MultimodalKey = "_multimodal"

// textModel returns the configuration of the text model inside a multimodal model, and the parts that
// this leaves out. It returns any other configuration unchanged.
func textModel(c Config) (text Config, leftOut []string) {
	name, _ := c["model_type"].(string)
	all := families()
	i := slices.IndexFunc(all, func(f family) bool { return name != "" && f.multimodal == name })
	if i < 0 {
		return c, nil
	}
	text = Config{}
	maps.Copy(text, all[i].textDefaults)
	inner, _ := c["text_config"].(map[string]any)
	maps.Copy(text, inner)
	for _, key := range strings.Fields(`architectures tie_word_embeddings quantization_config auto_map id2label label2id problem_type
		bos_token_id eos_token_id pad_token_id`) { // these describe the whole model
		if c[key] != nil {
			text[key] = c[key]
		}
	}
	text["model_type"], text[MultimodalKey] = all[i].name, name
	for _, part := range []string{"vision", "audio"} {
		if c[part+"_config"] != nil {
			leftOut = append(leftOut, part)
		}
	}
	return text, leftOut
}

// multimodalPrefixes pairs the beginning of a tensor's name in a multimodal model with that in its text model.
// The first that matches applies.
func multimodalPrefixes() [][2]string {
	return [][2]string{{"model.language_model.", "model."}, {"language_model.model.", "model."}, {"language_model.lm_head.", "lm_head."}, {"language_model.", "model."}}
}

// textName returns the name that a stored tensor has in a text model.
func textName(stored string) string {
	for _, p := range multimodalPrefixes() {
		if rest, ok := strings.CutPrefix(stored, p[0]); ok {
			return p[1] + rest
		}
	}
	return stored
}

// storedNames returns the names under which the files may have the tensors of a text model, in their order.
func storedNames(tensors []string) (names []string) {
	for _, name := range tensors {
		names = append(names, name)
		for _, p := range multimodalPrefixes() {
			if rest, ok := strings.CutPrefix(name, p[1]); ok {
				names = append(names, p[0]+rest)
			}
		}
	}
	return names
}
