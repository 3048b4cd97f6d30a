// Package topicops has the handlers that list topics and change their subscribers and retention. Package
// outbox/topics does the work, and its results have the JSON of the API's types.
package topicops
