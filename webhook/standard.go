package webhook

// SignStandard is the signature of Standard Webhooks, v1,<base64>. It covers a message's EventID, Timestamp and Body. Receivers
// expect the id in the header Webhook-Id.
func SignStandard(secret string, m Message) (string, error) {
	key, err := keyOf(secret)
	if err != nil {
		return "", err
	}
	return m.signStandard(key), nil
}
