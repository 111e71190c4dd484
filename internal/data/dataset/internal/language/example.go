package language

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/tokenizer"
)

// example is one parsed record of a data file. It is either a document (Text) or a conversation (Messages).
type example struct {
	Text     string
	Messages []tokenizer.Message
	// Tools holds the JSON schemas of the conversation's tools, and Arguments holds the variables for the chat
	// template. Both are passed to [tokenizer.Chat.With].
	Tools, Arguments tokenizer.JSON
	// Unanswered is true if the conversation has no answer to train on. Such records occur in exports of real chats and
	// in spreadsheets.
	Unanswered bool
	// Unread lists the keys of the record that were ignored, although they might affect its meaning.
	Unread []string
	// Unapplied describes the record's loss annotations that are not supported and were ignored, such as a loss weight
	// of 0.5.
	Unapplied []string
	// Masks has one entry for each answer that the record excludes from the loss. The entry is the JSON key that
	// excluded the answer, such as "weight".
	Masks []string
	// Contradictions lists pairs of conflicting JSON keys: one key excludes an answer from the loss, and the other
	// includes it.
	Contradictions []string
	// Guessed is true if the prompt was a string that was parsed as a list of messages, although the completion is
	// plain text.
	Guessed bool
	// HidesChat is true if the record has both a "text" and a conversation with different content. The text is used,
	// and the conversation is ignored.
	HidesChat bool
	// Outdated describes how this record is misread because the job uses an older version of the parsing rules
	// (data.rules). It is "" if the newest version reads the record in the same way.
	Outdated string
	// Revised is true if the meaning of this record has changed in version 7 of data.rules, the job field that selects
	// the rules for reading data.
	Revised bool
	// Novel is true if this record has a form that older releases reject, namely those that predate version 7 of the
	// parsing rules (data.rules).
	Novel bool
	// LooseRole is true if a role has capital letters or surrounding spaces, which releases before 0.12 reject.
	LooseRole bool
	// Padded is true if the record's tools or tool calls have null members that belong to other tools.
	Padded bool
	// Undeclared holds the quoted names of the tools that the conversation calls although they are not among its Tools.
	Undeclared []string

	rules  rules.Version
	listed bool // the prompt was given as a list of messages
}

const forms = `"messages", "prompt" and "completion", "text", "conversations" (ShareGPT), or "instruction" and "output" (Alpaca)`

// errSyntax means that a record is not valid JSON. The caller should add advice on how to format the file.
var errSyntax = errors.New("the record is not valid JSON")

// Parse parses a record, which is a JSON object or a list of messages. The object's keys determine its layout, such as
// ShareGPT or Alpaca. If several layouts match, Parse uses the first.
func (k fieldKeys) Parse(record []byte) (e example, err error) {
	var object fields
	err = json.Unmarshal(record, &object)
	if _, ok := errors.AsType[*json.SyntaxError](err); ok {
		return e, fmt.Errorf("%w (%w)", errSyntax, err)
	} else if isConversation(record) {
		e, err = k.read(fields{"messages": record})
		e.Novel = true
		return e, err
	} else if object == nil {
		return e, errors.New("the record is not a JSON object; expected an object with " + forms)
	}
	return k.read(object)
}

// isConversation reports whether a value is a list that begins with a message.
func isConversation(v value) bool {
	if !bytes.HasPrefix(v, []byte("[")) {
		return false
	}
	list, _ := listOf(v)
	return len(list) > 0 && (objectOf(list[0]).has("role") || objectOf(list[0]).has("from"))
}

// read parses a record in the layout that its keys indicate. If the record has the keys of several layouts, the keys
// that the job names in data.prompt and data.answer have priority. They are followed by "messages", "completion",
// "text", "conversations" and "instruction", in that order.
func (k fieldKeys) read(object fields) (e example, err error) {
	e.rules = k.Rules
	named, err := k.rename(object)
	switch has := object.has; {
	case err != nil:
	case named:
		err = e.readCompletion(object, k.PromptsOnly)
	case has("messages"):
		err = e.addMessages(object, "messages", "")
		if k.Rules.FunctionsAreTools() {
			functionsAsTools(object)
		}
	case has("completion"):
		err = e.readCompletion(object, k.PromptsOnly)
	case has("text"):
		return k.readText(object)
	case isPreference(object):
		err = errors.New(`the record has a chosen and a rejected answer, but preference tuning (DPO, ORPO) is not supported. To train on the chosen answers, write them as "completion" or "messages"`)
	case has("conversations"):
		err = e.readShareGPT(object)
	case has("instruction"):
		err = e.readAlpaca(object, k.PromptsOnly)
	case has("prompt"):
		err = e.readCompletion(object, k.PromptsOnly)
	case object["text"] != nil: // "text" is null, which is how an empty table cell is passed. Return an empty document.
		return e, nil
	default:
		err = fmt.Errorf("the record has the keys %s, but expected %s. To use other keys, %s", object.keys(), forms, nameKeys())
	}
	if err == nil {
		err = cmp.Or(readRating(object), e.checkMedia(object), e.readSystem(object), e.readSettings(object))
	}
	e.checkTools()
	if e.Masks != nil && err == nil && !slices.ContainsFunc(e.Messages[1:], isLearned) {
		e.Unanswered = true
	}
	e.unapplyMarksOfRecord(object)
	e.noteUnread("", object)
	return e, err
}

// isPreference reports whether a record has keys such as "chosen" and "rejected", or "chosen_response" and "rejected_response".
func isPreference(object fields) bool {
	for key := range object {
		if object.has(key) && strings.Contains(key, "chosen") && object.has(strings.Replace(key, "chosen", "rejected", 1)) {
			return true
		}
	}
	return false
}

// readCompletion reads a prompt and its completion, each of which is a string or a list of messages. Assistant messages
// within the prompt are excluded from the loss. The boolean argument allows the completion to be absent.
func (e *example) readCompletion(object fields, optional bool) error {
	quoted := bytes.HasPrefix(object["prompt"], []byte(`"`))
	promptIsText, err := e.addTextOrMessages(object, "prompt", "user")
	for i, m := range e.Messages {
		e.Messages[i].NoLoss = m.Role == "assistant"
	}
	e.Unanswered = !object.has("completion") && (optional || object["completion"] != nil)
	if e.Unanswered {
		return err
	}
	if err == nil && !object.has("completion") {
		return errors.New(`"completion" is missing, or is not a string; add the answer, or set data.answer to the key that holds it. For prompts without answers, use lockstep predict` +
			remedy.OnCommandLine("you can name the key with --answer-column"))
	}

	answerIsText, answerErr := e.addTextOrMessages(object, "completion", "assistant")
	e.Guessed = quoted && !promptIsText && answerIsText
	return cmp.Or(err, answerErr)
}

// readShareGPT reads a conversation in the ShareGPT layout. It also converts the tool schemas to the format of OpenAI's
// API, because that is the format in which the model receives them when it is served.
func (e *example) readShareGPT(object fields) error {
	if object.lacks("conversations") {
		e.Unanswered = true
		return nil
	}
	if err := e.addMessages(object, "conversations", ""); err != nil {
		return err
	}
	e.Unanswered = !slices.ContainsFunc(e.Messages[1:], func(m tokenizer.Message) bool { return m.Role == "assistant" })
	if tools, ok := listOf(e.fromPython(object["tools"])); ok {
		object["tools"] = asFunctions(tools)
	}
	return nil
}

// functionsAsTools converts the "functions" key of OpenAI's older API, which goes with "function_call", to "tools". It
// does so only if the record has no tools and every function is a schema with a name.
func functionsAsTools(object fields) {
	functions, _ := listOf(object["functions"])
	if len(functions) > 0 && object.lacks("tools") && !slices.ContainsFunc(functions, func(f value) bool { return !objectOf(f).has("name") }) {
		object.take("functions")
		object["tools"] = asFunctions(functions)
	}
}

// asFunctions returns tools as a JSON list, in which each bare schema is wrapped as {"type": "function", "function":
// schema}.
func asFunctions(tools []value) value {
	texts := make([]string, len(tools))
	for i, tool := range tools {
		texts[i] = string(tool)
		if objectOf(tool).has("name") {
			texts[i] = `{"type": "function", "function": ` + texts[i] + "}"
		}
	}
	return value("[" + strings.Join(texts, ", ") + "]")
}

// readAlpaca reads a record in the Alpaca layout, with the keys "instruction", "input" and "output". Like
// LLaMA-Factory, it joins the instruction and the input with a line break, and reads earlier turns from "history". It
// also accepts Dolly's keys "context" for the input and "response" for the output. If optional is true, the output may
// be absent.
func (e *example) readAlpaca(object fields, optional bool) error {
	history, ok := historyOf(e.fromPython(object.take("history")))
	if !ok {
		return errors.New(`"history" must be a list like [["question", "answer"]]`)
	}
	outputKey := object.first("output", "response")
	e.Unanswered = !object.has(outputKey)
	if e.Unanswered && !optional && object[outputKey] == nil {
		return errors.New(`the record has "instruction", but no "output"; add the answer to learn`)
	}
	instruction, err1 := object.content("instruction")
	input, err2 := object.content(object.first("input", "context"))
	output, err3 := object.content(outputKey)
	if instruction != "" && input != "" {
		instruction += "\n"
	}
	for _, pair := range append(history, []string{instruction + input, output}) {
		e.Messages = append(e.Messages, tokenizer.Message{Role: "user", Content: pair[0]}, tokenizer.Message{Role: "assistant", Content: pair[1]})
	}
	if e.Unanswered {
		e.Messages = e.Messages[:len(e.Messages)-1]
	}
	return cmp.Or(err1, err2, err3)
}

// historyOf parses the "history" of an Alpaca record, which is a list of [question, answer] pairs. The list may be
// absent, or encoded in a JSON string. ok is false if v has any other form.
func historyOf(v value) (history [][]string, ok bool) {
	var pairs [][]value
	v = unquoted(v)
	if len(v) > 0 && json.Unmarshal(v, &pairs) != nil {
		return nil, false
	}
	for _, pair := range pairs {
		if len(pair) != 2 {
			return nil, false
		}
		texts := make([]string, 2)
		for i, v := range pair {
			texts[i], ok = contentOf(v)
			if !ok && string(v) != "null" {
				return nil, false
			}
		}
		history = append(history, texts)
	}
	return history, true
}

// readRating returns an error if the record's "label" rates its answer as bad, as data for KTO preference tuning do. It
// consumes a label that rates the answer as good.
func readRating(object fields) error {
	switch label := object.scalar("label"); label {
	case false, 0.0:
		return fmt.Errorf(`the record has "label": %v, which marks a bad answer; preference tuning is not supported, so remove such records, or remove the key if it means something else`, label)
	case true, 1.0:
		object.take("label")
	}
	return nil
}

// checkMedia returns an error if the record refers to an image, audio or video file, and a message contains a
// placeholder for the file, such as <image> in LLaVA's data.
func (e *example) checkMedia(object fields) error {
	for _, kind := range []string{"image", "audio", "video"} {
		placed := func(m tokenizer.Message) bool { return strings.Contains(m.Content, "<"+kind+">") }
		if key := object.first(kind, kind+"s"); !object.lacks(key) && slices.ContainsFunc(e.Messages, placed) {
			return fmt.Errorf("the record has %q; %s", key, textOnly)
		}
	}
	return nil
}

const textOnly = "images, audio and video in conversations are not supported, so remove such records"

func (e *example) readSystem(object fields) error {
	switch system, err := object.text("system"); {
	case system == "" || system == e.System():
		return err
	case len(e.Messages) > 0 && e.Messages[0].Role == "system":
		return errors.New(`the record has both a "system" key and a system message; keep one of them`)
	default:
		e.Messages = slices.Insert(e.Messages, 0, tokenizer.Message{Role: "system", Content: system})
		return nil
	}
}

// readSettings reads the record's tool schemas and template arguments. Their content is validated later, by
// [tokenizer.Chat.With].
func (e *example) readSettings(object fields) error {
	if arguments := unquoted(object.take("chat_template_kwargs")); !isEmpty(arguments) && string(arguments) != "{}" {
		e.Arguments = tokenizer.JSON(arguments)
	}
	given := e.fromPython(object.take("tools"))
	tools, ok := listOf(given)
	if !ok && !isEmpty(unquoted(given)) {
		return errors.New(`"tools" must be a list of JSON schemas, or a string that holds one`)
	}
	e.Tools = joined(tools)
	return nil
}

// System returns the system message that opens the conversation, or "".
func (e example) System() string {
	if len(e.Messages) == 0 || e.Messages[0].Role != "system" {
		return ""
	}
	return e.Messages[0].Content
}

// noteUnread adds the keys that remain in object to e.Unread, each with the given prefix. It skips empty values and
// keys that only identify the record.
func (e *example) noteUnread(prefix string, object fields) {
	for _, key := range slices.Sorted(maps.Keys(object)) {
		if !object.lacks(key) && !describesOrigin(key) {
			e.Unread = append(e.Unread, prefix+key)
		}
	}
}

// describesOrigin reports whether a key only identifies a record or its source. Such a key can be ignored without a
// warning.
func describesOrigin(key string) bool {
	return strings.HasSuffix(key, "_id") || slices.Contains([]string{"id", "idx", "index", "uuid", "source", "url", "timestamp", "meta", "metadata", "__index_level_0__"}, key)
}
