package webhook

// SignStandard returns the Standard Webhooks signature of a message, v1,<base64>. It covers EventID, Timestamp and
// Body. Receivers expect the event id in the Webhook-Id header.
func SignStandard(secret string, m Message) (string, error) {
	key, err := keyOf(secret)
	if err != nil {
		return "", err
	}
	return m.signStandard(key), nil
}
