package catalog

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"strings"
)

type jsonObject = map[string]any

// AsyncAPI describes the types as an AsyncAPI 3.0 document, for encoding/json. Its version changes whenever a type
// does.
func AsyncAPI(types []Type) map[string]any {
	messages := jsonObject{}
	for _, t := range types {
		message := jsonObject{"name": t.Name, "description": t.fullDescription(), "headers": headersOf(t.Name)}
		if len(t.Schema) > 0 {
			message["payload"] = rebaseRefs(decodeValidJSON(t.Schema), "#/channels/webhook/messages/"+t.Name+"/payload")
		}
		if len(t.Example) > 0 {
			message["examples"] = []jsonObject{{"payload": t.Example}}
		}
		messages[t.Name] = message
	}
	content, _ := json.Marshal(types) // cannot fail for validated types
	return jsonObject{
		"asyncapi": "3.0.0", "defaultContentType": "application/json",
		"info":     jsonObject{"title": "Webhooks", "version": fmt.Sprintf("%.6x", sha256.Sum256(content))},
		"channels": jsonObject{"webhook": jsonObject{"address": nil, "description": "The URL of your endpoint.", "messages": messages}},
		"operations": jsonObject{"sendWebhook": jsonObject{
			"action": "send", "channel": jsonObject{"$ref": "#/channels/webhook"}, "bindings": jsonObject{"http": jsonObject{"method": "POST"}},
		}},
	}
}

func headersOf(eventType string) jsonObject {
	text := func(description string) jsonObject { return jsonObject{"type": "string", "description": description} }
	return jsonObject{"type": "object", "properties": jsonObject{
		"Webhook-Event-Type": jsonObject{"type": "string", "const": eventType},
		"Webhook-Event-Id":   text("The same in every attempt."),
		"Webhook-Timestamp":  text("Unix seconds of this attempt."),
		"Webhook-Signature":  text("One or more signatures, separated by spaces."),
	}}
}

// rebaseRefs rewrites a schema's local $refs so that they resolve when the schema is embedded in a larger document.
// place is its path there.
func rebaseRefs(schema any, place string) any {
	switch v := schema.(type) {
	case jsonObject:
		for _, child := range v {
			rebaseRefs(child, place)
		}
		if ref, _ := v["$ref"].(string); ref == "#" || strings.HasPrefix(ref, "#/") {
			v["$ref"] = place + ref[1:]
		}
	case []any:
		for _, child := range v {
			rebaseRefs(child, place)
		}
	}
	return schema
}

func (t Type) fullDescription() string {
	if t.Deprecated {
		return "**Deprecated.** " + t.Description
	}
	return t.Description
}

// Markdown renders the section of the partner guide that lists the types. It returns "" if there are none.
func Markdown(types []Type) string {
	if len(types) == 0 {
		return ""
	}
	var b strings.Builder
	block := func(title string, value json.RawMessage) {
		if text, err := json.MarshalIndent(value, "", "  "); len(value) > 0 && err == nil {
			fmt.Fprintf(&b, "\n%s:\n\n```json\n%s\n```\n", title, text)
		}
	}
	b.WriteString("\n## Event types\n")
	for _, t := range types {
		fmt.Fprintf(&b, "\n### `%s`\n\n%s\n", t.Name, strings.TrimSpace(t.fullDescription()))
		block("Example", t.Example)
		block("Schema", t.Schema)
	}
	return b.String()
}
