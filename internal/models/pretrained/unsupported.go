package pretrained

import (
	"fmt"
	"slices"
	"strings"
)

// unsupported returns the error for a model whose architecture lockstep does not implement. The error explains what
// kind of model it is, if that is recognizable, and suggests alternatives.
func unsupported(name string, c Config) error {
	named := func(names string) bool { return slices.Contains(strings.Fields(names), name) }
	has := func(keys string) bool {
		return slices.ContainsFunc(strings.Fields(keys), func(key string) bool { return c[key] != nil })
	}
	refuse := func(what, instead string) error {
		return fmt.Errorf("config.json: %q is %s, which lockstep does not support; %s", name, what, instead)
	}
	language, encoders, images := familyNames(LanguageModel), familyNames(TextEncoder), familyNames(ImageModel)+", and timm's ResNet, MobileNetV3, EfficientNet and ConvNeXt"
	switch {
	case named(`whisper wav2vec2 wav2vec2-bert wav2vec2-conformer hubert wavlm data2vec-audio audio-spectrogram-transformer speech_to_text
		speech-encoder-decoder speecht5 moonshine clap encodec musicgen vits bark qwen2_audio`) || has("num_mel_bins"):
		return refuse("an audio model", fmt.Sprintf("pretrained models read text (%s, %s) or images (%s)", encoders, language, images))
	case named("t5 mt5 umt5 longt5 bart mbart marian pegasus led m2m_100 blenderbot t5gemma encoder-decoder vision-encoder-decoder") ||
		// num_queries identifies object detectors, which are also encoder-decoder models.
		c["is_encoder_decoder"] == true && !has("num_queries"):
		return refuse("a sequence-to-sequence model",
			fmt.Sprintf("to generate text, fine-tune a language model (%s) on prompts and answers; to classify text, use an encoder (%s)", language, encoders))
	case strings.Contains(name, "moe") || named("mixtral gpt_oss dbrx deepseek_v2 deepseek_v3") || has("num_experts num_local_experts n_routed_experts"):
		return refuse("a mixture of experts", "choose a dense language model: "+language)
	case has("vision_config"):
		return refuse("a vision-language model", "choose a language model: "+language)
	}
	return fmt.Errorf("config.json: the architecture %q is not supported; lockstep implements %s, %s, %s", name, encoders, language, images)
}

// familyNames returns a comma-separated list of the supported transformers architectures of the given kind.
func familyNames(kind Kind) string {
	var names []string
	for _, f := range families() {
		if f.kind == kind && !f.timm {
			names = append(names, strings.Fields(f.name+" "+f.multimodal)...)
		}
	}
	return strings.Join(names, ", ")
}
