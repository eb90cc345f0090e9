/** Writes the `/skein` routes as docs/openapi.yaml, and as the table of docs/reference/api.md. */
import { join } from 'node:path';
import { stringify } from 'yaml';
import * as z from 'zod';
import workspace from '../../package.json' with { type: 'json' };
import { type Operation, operations } from './operations.ts';
import { reference, type Schema, schemasOfModule } from './type-schemas.ts';

export function openApiDocument(): string {
  const paths: Record<string, Schema> = {};
  for (const operation of operations) {
    const [method = '', path = ''] = operation.route.split(' ');
    paths[path] = { ...paths[path], [method.toLowerCase()]: describe(operation) };
  }
  const document = {
    openapi: '3.1.0',
    info: {
      title: "Skein's own routes",
      version: workspace.version,
      description:
        "The daemon serves these routes beside Docker's Engine API, on /run/skein.sock. Later releases may add fields to answers.",
      license: { name: 'Apache-2.0', identifier: 'Apache-2.0' },
    },
    paths,
    components: {
      responses: {
        Failure: {
          description:
            '400: the request is invalid. 404: no such object. 501: not supported. 503: this node is not a manager or not in a swarm, or the swarm has no leader.',
          content: { 'application/json': { schema: reference('Failure') } },
        },
      },
      schemas: schemasOfModule(join(import.meta.dirname, 'answers.ts')),
    },
  };
  return `# Written by npm run generate.\n${stringify(document, { aliasDuplicateObjects: false, lineWidth: 0 })}`;
}

function describe({ id, summary, description, parameters, request, status = 200, content }: Operation): Schema {
  return {
    operationId: id,
    summary,
    description,
    parameters,
    requestBody: request && { required: true, content: { 'application/json': { schema: requestSchema(request) } } },
    responses: {
      [status]: { description: 'Success.', content },
      default: { $ref: '#/components/responses/Failure' },
    },
  };
}

function requestSchema(request: z.ZodType): Schema {
  const { $schema, ...schema } = z.toJSONSchema(request, { io: 'input' });
  return schema;
}

export function routeTable(): string {
  const rows = operations.map(
    ({ route, summary, commands }) =>
      `| \`${route}\` | ${summary} | ${commands.map((command) => `\`skein ${command}\``).join(', ')} |`,
  );
  return ['| route | does | command |', '|---|---|---|', ...rows].join('\n');
}
