databaseChangeLog:
  - changeSet:
      id: tables
      author: ada
      changes:
        - createSequence: { sequenceName: invoice_number, startValue: 100, incrementBy: 5 }
        - createTable:
            tableName: customer
            remarks: People who buy
            columns:
              - column:
                  name: id
                  type: int
                  autoIncrement: true
                  constraints: { primaryKey: true }
              - column:
                  name: name
                  type: varchar(50)
                  constraints: { nullable: false, unique: true }
              - column: { name: active, type: boolean, defaultValueBoolean: true }
        - createTable:
            tableName: invoice
            columns:
              - column:
                  name: id
                  type: bigint
                  defaultValueSequenceNext: invoice_number
                  constraints: { primaryKey: true }
              - column: { name: customer_id, type: int }
              - column: { name: total, type: "decimal(10, 2)", remarks: With tax }
              - column: { name: issued, type: timestamp, defaultValueComputed: now() }
        - addForeignKeyConstraint:
            constraintName: invoice_customer
            baseTableName: invoice
            baseColumnNames: customer_id
            referencedTableName: customer
            referencedColumnNames: id
            onDelete: CASCADE
        - createIndex:
            indexName: by_customer
            tableName: invoice
            columns:
              - column: { name: customer_id }
              - column: { name: total, descending: true }
  - changeSet:
      id: data
      author: ada
      preConditions:
        - tableExists: { tableName: customer }
        - foreignKeyConstraintExists: { foreignKeyName: invoice_customer }
        - indexExists: { indexName: by_customer }
        - sequenceExists: { sequenceName: invoice_number }
      changes:
        - loadData: { tableName: customer, file: customers.csv }
        - sql: INSERT INTO invoice (customer_id, total) VALUES (1, 10.5), (1, 4), (2, 7)
      rollback: DELETE FROM customer
  - changeSet:
      id: tag
      author: ada
      changes:
        - tagDatabase: { tag: loaded }
  - changeSet:
      id: refactor
      author: bob
      changes:
        - renameColumn: { tableName: customer, oldColumnName: name, newColumnName: full_name }
        - addColumn:
            tableName: customer
            columns:
              - column: { name: city, type: varchar(20) }
        - addNotNullConstraint: { tableName: customer, columnName: city, defaultNullValue: London }
        - createView:
            viewName: debt
            selectQuery: >
              SELECT full_name, city, sum(total) AS total
              FROM customer JOIN invoice ON customer_id = customer.id GROUP BY full_name, city
  - changeSet:
      id: widen
      author: bob
      changes:
        - modifyDataType: { tableName: invoice, columnName: issued, newDataType: timestamptz }
      rollback:
        - modifyDataType: { tableName: invoice, columnName: issued, newDataType: timestamp }
