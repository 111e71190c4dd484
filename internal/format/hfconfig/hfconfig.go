// Package hfconfig defines the key that lockstep adds to a pretrained model's config.json for its own use. The extended
// configuration is stored in the resolved job, which is the job with all defaults filled in.
package hfconfig

// SkipsPadding is a configuration key that is true if position IDs skip a padding token inside a text. The RoBERTa,
// XLM-R and MPNet models of transformers behave that way. Jobs and models from releases up to 0.6 lack the key, and
// count every token.
const SkipsPadding = "positions_skip_padding"
