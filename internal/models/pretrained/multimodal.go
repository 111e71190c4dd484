package pretrained

import (
	"maps"
	"slices"
	"strings"
)

// MultimodalKey is a key that lockstep adds to a Config when it extracts the text model from a multimodal model. Its
// value is the multimodal model's model_type.
const MultimodalKey = "_multimodal"

// textModel extracts the text model's configuration from the configuration of a multimodal model. It also returns the
// names of the parts that are left out, such as "vision". Any other configuration is returned unchanged.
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
	// These keys describe the whole model, so they apply to the text model too.
	for _, key := range strings.Fields(`architectures tie_word_embeddings quantization_config auto_map id2label label2id problem_type label_thresholds
		bos_token_id eos_token_id pad_token_id`) {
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

// multimodalPrefixes returns pairs of tensor name prefixes: the prefix in a multimodal model, and its replacement in
// the text model. The first pair that matches applies.
func multimodalPrefixes() [][2]string {
	return [][2]string{{"model.language_model.", "model."}, {"language_model.model.", "model."}, {"language_model.lm_head.", "lm_head."}, {"language_model.", "model."}}
}

// textName converts the name of a tensor in a multimodal model's files to its name in the text model. Other names are
// returned unchanged.
func textName(stored string) string {
	for _, p := range multimodalPrefixes() {
		if rest, ok := strings.CutPrefix(stored, p[0]); ok {
			return p[1] + rest
		}
	}
	return stored
}

// storedNames returns all names under which the weight files may store the given tensors of a text model, including
// their names in a multimodal model. The order of tensors is preserved.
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
