package notify

import (
	"strings"
	"time"

	"jetmesh/internal/clip"
)

type object = map[string]any

// chatEscaper keeps a handler's error from mentioning a channel or forging a link.
var chatEscaper = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")

// slackMessage formats an alert as Block Kit for an incoming webhook. Slack allows 150 characters in a header and 3,000
// in a section.
func slackMessage(a *Alert) object {
	plain := func(text string) object { return object{"type": "plain_text", "text": text, "emoji": false} }
	section := func(text string) object {
		return object{"type": "section", "text": object{"type": "mrkdwn", "text": clip.Text(text, 2990), "verbatim": true}}
	}
	blocks := []object{{"type": "header", "text": plain(clip.Text(a.Title, 149))}}
	for _, c := range a.Causes {
		text := clip.Text(chatEscaper.Replace(c.describe()), 2000)
		if c.hasURL() {
			text += "\n<" + chatEscaper.Replace(c.Link) + "|Open in the console>"
		}
		blocks = append(blocks, section(text))
	}
	blocks = append(blocks, section(chatEscaper.Replace(a.closingText())), object{"type": "context", "elements": []object{plain(a.signature())}})
	return object{"text": chatEscaper.Replace(withoutMarkup(a.Title)), "blocks": blocks}
}

// teamsMessage formats an alert as an Adaptive Card for a Teams workflow, which accepts up to 28 KB. It uses text runs,
// because Teams does not parse them as Markdown.
func teamsMessage(a *Alert) object {
	var body []object
	write := func(text, weight string) {
		spacing := "Medium"
		for line := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == '\n' }) {
			body = append(body, object{"type": "RichTextBlock", "spacing": spacing, "inlines": []object{{"type": "TextRun", "text": line, "weight": weight}}})
			spacing = "None"
		}
	}
	write(a.Title, "Bolder")
	for _, c := range a.Causes {
		if write(c.describe(), "Default"); c.hasURL() {
			body = append(body, object{"type": "ActionSet", "actions": []object{{"type": "Action.OpenUrl", "title": "Open in the console", "url": c.Link}}})
		}
	}
	write(a.closingText(), "Default")
	write(a.signature(), "Lighter")
	card := object{"$schema": "http://adaptivecards.io/schemas/adaptive-card.json", "type": "AdaptiveCard", "version": "1.2", "body": body}
	return object{"type": "message", "attachments": []object{{"contentType": "application/vnd.microsoft.card.adaptive", "contentUrl": nil, "content": card}}}
}

// pagerDutyEvent formats an alert for the Events API v2. All alerts of an incident share a dedup_key, and the last one
// resolves it.
func pagerDutyEvent(a *Alert, routingKey string) object {
	event := object{"routing_key": routingKey, "dedup_key": a.Incident, "event_action": "resolve"}
	if a.State == AlertOver {
		return event
	}
	links := []object{}
	for _, c := range a.Causes {
		if c.hasURL() {
			links = append(links, object{"href": c.Link, "text": c.Text})
		}
	}
	event["event_action"], event["client"], event["links"] = "trigger", "jetmesh", links
	event["payload"] = object{
		"summary": clip.Text(a.Title, 1020), "source": "jetmesh/" + a.Mesh, "severity": "error", "class": a.Source,
		"timestamp": a.Since.UTC().Format(time.RFC3339), "custom_details": object{"count": a.Count, "details": a.Text()},
	}
	return event
}
