package serve

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/task"
	"github.com/lockstep-ml/lockstep/internal/tokenizer"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// minStreams sets how many texts the server may generate concurrently. The limit is minStreams or the number of
// threads, whichever is larger. There is a limit because each generation has its own KV cache.
const minStreams = 4

func (s *Server) chatCompletions(c *call) error { return s.generate(&generation{call: c, chat: true}) }
func (s *Server) completions(c *call) error     { return s.generate(&generation{call: c}) }

// generation holds the state of one completion or chat request while its text is being generated.
type generation struct {
	*call
	chat    bool
	options generateRequest
	fields  fieldCheck
	id      string
	created int64
	seed    uint64
	text    *model.Continuation
	tools   *callFilter // tools separates tool calls from the generated text. It is nil unless the request defines tools.
	calls   []map[string]any
}

func (s *Server) generate(g *generation) error {
	if g.model.kind != task.Language {
		return badField("model", "%s is not a language model; use /predict", s.conf.Name)
	}
	if err := s.streams.acquire(g.request.Context()); err != nil {
		return err
	}
	defer s.streams.release()
	if err := g.start(); err != nil {
		return err
	}
	defer func() { s.stats.generated.Add(int64(g.text.Tokens())) }()
	if g.options.Stream {
		return g.stream()
	}
	var all strings.Builder
	if err := g.each(func(text string) error { all.WriteString(text); return nil }); err != nil {
		return err
	}
	response := g.response(g.choice(all.String(), g.finishReason()))
	response["usage"] = g.usage()
	return g.reply(http.StatusOK, response)
}

// start checks the request and encodes its prompt.
func (g *generation) start() error {
	var chat chatRequest
	var completion completionRequest
	request, o := any(&completion), &completion.generateRequest
	if g.chat {
		request, o = &chat, &chat.generateRequest
	}
	if err := checkValues("body", g.body, anyDepth, maxValues); err != nil {
		return err
	}
	if err := g.fields.decodeRequest(g.body, request); err != nil {
		return err
	}
	g.options = *o
	choice, badChoice := o.choice()
	stops, badStops := o.stops()
	if err := errors.Join(g.model.checkName(o.Model), badChoice, badStops); err != nil {
		return err
	}
	g.id, g.created, g.seed = "cmpl-"+rand.Text(), time.Now().Unix(), choice.Seed
	var err error
	if g.chat {
		err = g.startChat(&chat, choice)
	} else {
		err = g.startCompletion(&completion, choice)
	}
	if err == nil {
		g.text.StopAt(stops...)
	}
	return err
}

func (g *generation) startCompletion(r *completionRequest, choice model.Choice) error {
	prompt, err := r.prompt()
	if err != nil {
		return err
	}
	g.text, err = g.model.Complete(prompt, choice)
	if bad, ok := errors.AsType[nn.Error](err); ok {
		return badField(bad.Path, "%s", bad.Msg)
	}
	if err != nil {
		return badField("prompt", "%v", err)
	}
	return nil
}

func (g *generation) startChat(r *chatRequest, choice model.Choice) error {
	messages, badMessages := r.conversation(g.fields.ignore)
	options, badOptions := r.options()
	if err := cmp.Or(badMessages, badOptions); err != nil {
		return err
	}
	g.id = "chat" + g.id
	if options.Tools != "" {
		g.tools = &callFilter{tools: options.Tools, single: !*cmp.Or(r.ParallelCalls, new(true))}
	}
	var err error
	g.text, err = g.model.ChatWith(messages, options, choice)
	switch {
	case errors.Is(err, model.ErrNoChat):
		return badField("messages", "%v; use /v1/completions", err)
	case errors.Is(err, tokenizer.ErrToolsDropped) && options.Tools != "":
		return badField("tools", "%v", err)
	case err != nil:
		return badField("messages", "%v", err)
	}
	return nil
}

// each generates the text and passes it to the callback piece by piece, until the text ends or the client disconnects.
// Tool calls are removed from the text and stored in g.calls.
func (g *generation) each(f func(string) error) error {
	for ended := false; !ended; {
		next, err := g.text.NextContext(g.request.Context())
		ended = errors.Is(err, io.EOF)
		switch {
		case err != nil && !ended:
			return err
		case g.tools == nil:
		case ended:
			next, g.calls = g.tools.finish(g.options.Stream)
		default:
			next = g.tools.add(next)
		}
		if next == "" {
			continue
		}
		if err := f(next); err != nil {
			return err
		}
	}
	return nil
}

// stream sends the generated text as server-sent events. If an error occurs after the first event, it is sent as the
// final event.
func (g *generation) stream() error {
	err := g.each(func(text string) error { return g.event(g.response(g.choice(text, nil))) })
	if err != nil {
		if g.status != 0 {
			// Ignore the error: the client may have disconnected.
			_ = g.event(map[string]any{"error": newOpenAIError(http.StatusInternalServerError, "", err)})
		}
		return err
	}
	err = g.event(g.response(g.choice("", g.finishReason())))
	if g.options.StreamOptions.IncludeUsage && err == nil {
		last := g.response()
		last["usage"] = g.usage()
		err = g.event(last)
	}
	if err == nil {
		_, err = io.WriteString(g, "data: [DONE]\n\n")
	}
	return err
}

func (g *generation) event(v any) error {
	text, err := json.Marshal(v)
	if err != nil {
		return err
	}
	if g.status == 0 {
		g.Header().Set("Content-Type", "text/event-stream")
		g.Header().Set("Cache-Control", "no-cache")
		g.Header().Set("X-Accel-Buffering", "no") // Keep nginx from buffering the stream.
		g.WriteHeader(http.StatusOK)
	}
	if _, err := fmt.Fprintf(g, "data: %s\n\n", text); err != nil {
		return err
	}
	return http.NewResponseController(g.ResponseWriter).Flush()
}

func (g *generation) response(choices ...any) map[string]any {
	object := "text_completion"
	if g.chat && g.options.Stream {
		object = "chat.completion.chunk"
	} else if g.chat {
		object = "chat.completion"
	}
	response := map[string]any{"id": g.id, "object": object, "created": g.created, "model": g.model.conf.Name,
		"system_fingerprint": g.model.SHA256(), "seed": int64(g.seed), "choices": append([]any{}, choices...)}
	if g.fields.warnings != nil && g.status == 0 { // A streamed response includes the warnings only in its first chunk.
		response["warnings"] = g.fields.warnings
	}
	return response
}

// choice wraps the generated text, or a streamed piece of it, as an element of the response's "choices" array. The
// finish reason is nil for all but the last piece.
func (g *generation) choice(text string, reason any) map[string]any {
	choice := map[string]any{"index": 0, "finish_reason": reason, "logprobs": nil}
	message := map[string]any{"role": "assistant", "content": text}
	if reason != nil && len(g.calls) > 0 {
		message["tool_calls"] = g.calls
		if text == "" {
			message["content"] = nil
		}
	}
	switch {
	case !g.chat:
		choice["text"] = text
	case !g.options.Stream:
		choice["message"] = message
	default:
		choice["delta"] = message
		// Clients concatenate the chunks of a streamed response, so only the first chunk may include the message's
		// role.
		if g.status != 0 {
			delete(message, "role")
		}
	}
	return choice
}

func (g *generation) finishReason() string {
	switch {
	case !g.text.Stopped():
		return "length"
	case len(g.calls) > 0:
		return "tool_calls"
	}
	return "stop"
}

func (g *generation) usage() map[string]int {
	prompt, completion := g.text.PromptTokens(), g.text.Tokens()
	return map[string]int{"prompt_tokens": prompt, "completion_tokens": completion, "total_tokens": prompt + completion}
}
