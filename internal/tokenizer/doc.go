// Package tokenizer converts text to token ids and back. It reads the same tokenizer.json as Hugging Face's tokenizers
// library, and gives the same results. It also renders chat templates. For older models that only have vocab.txt, or
// vocab.json and merges.txt, [Load] converts those files to a tokenizer.json.
//
// Encoding is a pipeline, and tokenizer.json selects the implementation of each stage:
//
//	added tokens    extracted first and never split, such as [MASK] or <|im_end|>
//	normalizer      BertNormalizer, NFC, NFD, NFKC, NFKD, Precompiled, Replace, Prepend, Strip,
//	                Lowercase, StripAccents
//	pre-tokenizer   splits the text into words: BertPreTokenizer, ByteLevel, Metaspace, Split, Digits,
//	                Whitespace, WhitespaceSplit, Punctuation
//	model           splits each word into tokens: WordPiece, BPE, Unigram
//	post-processor  adds special tokens and type ids: TemplateProcessing, BertProcessing,
//	                RobertaProcessing, ByteLevel
//
// The supported decoders are WordPiece, ByteLevel, Metaspace, ByteFallback, Replace, Fuse and Strip. Every stage except
// the model may also be a Sequence of steps. Any other component causes an error that includes its name. The padding
// and truncation settings in the file are not applied.
//
// With BPE, tokenizing a word of n bytes takes O(n log n) time, and the results are cached. With the other models it
// takes O(n) times the length of the longest token. Character classes come from the tables of Unicode 15, so characters
// that are new in recent Unicode versions may be split differently than in Python.
package tokenizer
