package notify

import (
	"strings"
	"time"

	"jetmesh/internal/text/clip"
)

type jsonObject = map[string]any

// chatEscaper keeps a handler's error from mentioning a channel or forging a link.
var chatEscaper = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")

// slackMessage formats an alert as Block Kit for an incoming webhook. Slack allows 150 characters in a header and 3,000
// in a section.
func slackMessage(a *Alert) jsonObject {
	plain := func(text string) jsonObject { return jsonObject{"type": "plain_text", "text": text, "emoji": false} }
	section := func(text string) jsonObject {
		return jsonObject{"type": "section", "text": jsonObject{"type": "mrkdwn", "text": clip.Text(text, 2990), "verbatim": true}}
	}
	blocks := []jsonObject{{"type": "header", "text": plain(clip.Text(a.Title, 149))}}
	for _, c := range a.Causes {
		text := clip.Text(chatEscaper.Replace(c.describe()), 2000)
		if c.hasURL() {
			text += "\n<" + chatEscaper.Replace(c.Link) + "|Open in the console>"
		}
		blocks = append(blocks, section(text))
	}
	blocks = append(blocks, section(chatEscaper.Replace(a.closingText())), jsonObject{"type": "context", "elements": []jsonObject{plain(a.signature())}})
	return jsonObject{"text": chatEscaper.Replace(withoutMarkup(a.Title)), "blocks": blocks}
}

// teamsMessage formats an alert as an Adaptive Card for a Teams workflow, which accepts up to 28 KB. It uses text runs,
// because Teams does not parse them as Markdown.
func teamsMessage(a *Alert) jsonObject {
	var body []jsonObject
	write := func(text, weight string) {
		spacing := "Medium"
		for line := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == '\n' }) {
			body = append(body, jsonObject{"type": "RichTextBlock", "spacing": spacing, "inlines": []jsonObject{{"type": "TextRun", "text": line, "weight": weight}}})
			spacing = "None"
		}
	}
	write(a.Title, "Bolder")
	for _, c := range a.Causes {
		write(c.describe(), "Default")
		if c.hasURL() {
			body = append(body, jsonObject{"type": "ActionSet", "actions": []jsonObject{{"type": "Action.OpenUrl", "title": "Open in the console", "url": c.Link}}})
		}
	}
	write(a.closingText(), "Default")
	write(a.signature(), "Lighter")
	card := jsonObject{"$schema": "http://adaptivecards.io/schemas/adaptive-card.json", "type": "AdaptiveCard", "version": "1.2", "body": body}
	return jsonObject{"type": "message", "attachments": []jsonObject{{"contentType": "application/vnd.microsoft.card.adaptive", "contentUrl": nil, "content": card}}}
}

// pagerDutyEvent formats an alert for the Events API v2. All alerts of an incident share a dedup_key, and the last one
// resolves it.
func pagerDutyEvent(a *Alert, routingKey string) jsonObject {
	event := jsonObject{"routing_key": routingKey, "dedup_key": a.Incident, "event_action": "resolve"}
	if a.State == AlertOver {
		return event
	}
	links := []jsonObject{}
	for _, c := range a.Causes {
		if c.hasURL() {
			links = append(links, jsonObject{"href": c.Link, "text": c.Text})
		}
	}
	event["event_action"] = "trigger"
	event["client"] = "jetmesh"
	event["links"] = links
	event["payload"] = jsonObject{
		"summary": clip.Text(a.Title, 1020), "source": "jetmesh/" + a.Mesh, "severity": "error", "class": a.Source,
		"timestamp": a.Since.UTC().Format(time.RFC3339), "custom_details": jsonObject{"count": a.Count, "details": a.Text()},
	}
	return event
}
