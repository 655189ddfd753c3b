// For sqs_storm_test.py: executes calls with @aws-sdk/client-sqs, as sqs_calls.py does with boto3.
import { connect } from "node:net";
import { createInterface } from "node:readline";
import { load, sleep } from "./tests.mjs";

const { SQS } = load("@aws-sdk/client-sqs");
const [endpoint, port, count] = process.argv.slice(2);

// The SDK classifies each error. Its own strategy has long pauses, and a quota of retries.
const tokenOf = (retries) => ({ getRetryCount: () => retries, getRetryDelay: () => 0 });
const retryStrategy = {
  acquireInitialRetryToken: async () => tokenOf(0),
  async refreshRetryTokenForRetry(token, { errorType }) {
    if (errorType !== "TRANSIENT" || token.getRetryCount() === 1000) throw new Error("no retry");
    await sleep(100);
    return tokenOf(token.getRetryCount() + 1);
  },
  recordSuccess() {},
};
const sqs = new SQS({
  endpoint, retryStrategy, region: "us-east-1", credentials: { accessKeyId: "any", secretAccessKey: "any" },
});

async function serve() {
  const connection = connect(Number(port), "127.0.0.1");
  for await (const line of createInterface({ input: connection })) {
    const [action, members] = JSON.parse(line);
    const result = await sqs[action[0].toLowerCase() + action.slice(1)](members)
      .catch((error) => ({ Error: String(error) }));
    connection.write(`${JSON.stringify(result)}\n`);
  }
}

await Promise.all(Array.from({ length: Number(count) }, serve));
