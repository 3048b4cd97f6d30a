package typedocs

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"jetmesh/admin/client"
	"jetmesh/internal/message/cloudevent"
	"jetmesh/internal/webhooks/catalog"
	"jetmesh/mesh"
)

// A document is an AsyncAPI document that is being built. Each event type has one channel and one message.
type document struct {
	names                          mesh.Names
	channels, operations, messages object
	schemas                        object
}

// asyncAPI describes the types that a service writes or handles, or all types if service is "". What an operator has
// written in the webhook catalog takes precedence over shapes.
func asyncAPI(names mesh.Names, m client.MeshMap, types usages, listed []catalog.Type, service string) object {
	d := document{names, object{}, object{}, object{}, object{}}
	for _, t := range withReaders(m.Types, types) {
		senders, receivers := map[string][]string{}, map[string][]string{}
		for _, w := range t.Writers {
			senders[w.Service] = append(senders[w.Service], w.Consumer)
		}
		for _, h := range t.Handlers {
			if h.State != client.MapMissing {
				receivers[h.Service] = append(receivers[h.Service], h.Consumer)
			}
		}
		if strings.HasSuffix(t.EventType, mesh.AnyType) || service != "" && senders[service] == nil && receivers[service] == nil {
			continue
		}
		entry := catalog.Type{Name: t.EventType}
		if i := slices.IndexFunc(listed, func(l catalog.Type) bool { return l.Name == t.EventType }); i >= 0 {
			entry = listed[i]
		}
		if len(entry.Schema) == 0 {
			entry.Schema = types.of(t.EventType).schema()
		}
		d.addType(entry)
		d.addOperations("send", t.EventType, senders, service)
		d.addOperations("receive", t.EventType, receivers, service)
	}
	all := object{
		"asyncapi": "3.0.0", "defaultContentType": "application/json", "channels": d.channels, "operations": d.operations,
		"components": object{"messages": d.messages, "schemas": d.schemas, "messageTraits": object{"event": eventTrait()}},
	}
	content, _ := json.Marshal(all) // plain data and validated schemas
	info := object{"title": cmp.Or(service, "Event mesh"), "version": fmt.Sprintf("%.6x", sha256.Sum256(content))}
	var silent []string
	for _, o := range m.Outboxes {
		if !o.Answered {
			silent = append(silent, o.Name)
		}
	}
	if len(silent) > 0 {
		info["x-incomplete"] = silent
	}
	all["info"] = info
	return all
}

// withReaders adds the stored readers to the map's handlers. The map knows handlers only while a process runs them.
func withReaders(onMap []client.MapType, types usages) map[string]client.MapType {
	all, services := map[string]client.MapType{}, map[string]string{}
	for _, t := range onMap {
		all[t.EventType] = t
		for _, h := range t.Handlers {
			services[h.Subscription] = h.Service
		}
	}
	for name, u := range types {
		t := all[name]
		t.EventType = name
		for _, r := range u.readers {
			t.Handlers = append(t.Handlers, client.MapHandler{Service: cmp.Or(services[r.subscription], r.subscription), Consumer: r.consumer})
		}
		if len(t.Writers)+len(t.Handlers) > 0 {
			all[name] = t
		}
	}
	return all
}

func (d *document) addType(t catalog.Type) {
	id := key(t.Name)
	message := object{"name": t.Name, "traits": []any{ref("components/messageTraits/event")}}
	if t.Deprecated {
		t.Description = "**Deprecated.** " + t.Description
	}
	if t.Description != "" {
		message["description"] = t.Description
	}
	if len(t.Schema) > 0 {
		place := `"$ref":"#/components/schemas/` + id
		schema := bytes.ReplaceAll(t.Schema, []byte(`"$ref":"#/`), []byte(place+"/"))
		d.schemas[id] = json.RawMessage(bytes.ReplaceAll(schema, []byte(`"$ref":"#"`), []byte(place+`"`)))
		message["payload"] = ref("components/schemas/" + id)
	}
	d.messages[id] = message
	d.channels[id] = object{
		"address":    d.names.EventSubject("{consumer}", t.Name),
		"parameters": object{"consumer": object{"description": "The consumer that the event is written for, or a subscriber of the topic."}},
		"messages":   object{id: ref("components/messages/" + id)},
	}
}

// addOperations adds an operation for each service. Its consumers include "" if it publishes the type.
func (d *document) addOperations(action, eventType string, consumers map[string][]string, only string) {
	id := key(eventType)
	for service, list := range consumers {
		if only != "" && service != only {
			continue
		}
		slices.Sort(list)
		list = slices.Compact(list)
		var deeds []string
		if list[0] == "" {
			deeds = append(deeds, "publishes "+eventType)
			list = list[1:]
		}
		if len(list) > 0 {
			verb := map[string]string{"send": "writes", "receive": "handles"}[action]
			deeds = append(deeds, fmt.Sprintf("%s %s for %s", verb, eventType, strings.Join(list, ", ")))
		}
		d.operations[key(service)+"."+action+"."+id] = object{
			"action": action, "summary": service + " " + strings.Join(deeds, " and ") + ".", "tags": []any{object{"name": service}},
			"channel": ref("channels/" + id), "messages": []any{ref("channels/" + id + "/messages/" + id)},
		}
	}
}

func eventTrait() object {
	text := func(description string) object { return object{"type": "string", "description": description} }
	return object{"headers": object{"type": "object", "description": "CloudEvents 1.0 in binary mode.", "properties": object{
		cloudevent.HdrSpecVersion:    object{"type": "string", "const": "1.0"},
		cloudevent.HdrID:             text("The event's id; the same in every attempt."),
		cloudevent.HdrSource:         text("The outbox."),
		cloudevent.HdrType:           text("The event type."),
		cloudevent.HdrSubject:        text("The aggregate's id."),
		cloudevent.HdrAggregateType:  text("The aggregate's type."),
		cloudevent.HdrConsumer:       text("The consumer."),
		cloudevent.HdrTime:           text("When the event was written."),
		cloudevent.HdrContentType:    text("The payload's media type."),
		cloudevent.HdrIdempotencyKey: text("The event's idempotency key."),
	}}}
}

func ref(path string) object { return object{"$ref": "#/" + path} }

var notInKeys = regexp.MustCompile(`[^A-Za-z0-9._-]`)

// key returns a name in the characters that AsyncAPI allows for components. Different names get different keys.
func key(name string) string {
	if !notInKeys.MatchString(name) {
		return name
	}
	return fmt.Sprintf("%s-%.3x", notInKeys.ReplaceAllString(name, "_"), sha256.Sum256([]byte(name)))
}
